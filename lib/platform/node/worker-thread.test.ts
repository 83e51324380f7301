import t from 'tap'
import { WorkerError, WorkerThread } from './worker-thread.ts'

const module = new URL(
  `data:text/javascript,${encodeURIComponent(`
    import { serveTasks, workerDataOf } from ${JSON.stringify(new URL('./worker-thread.js', import.meta.url).href)}
    let cancelled = 0
    serveTasks(async (task, signal) => {
      if (task === 'fail') throw new Error('no')
      if (task === 'exit') process.exit(1)
      if (task === 'wait') return await new Promise(() => signal.addEventListener('abort', () => (cancelled += 1)))
      return [workerDataOf(), task, cancelled]
    })`)}`,
)

void t.test('a worker returns results and errors, and is restarted after it exits', async (t) => {
  const thread = new WorkerThread<string, unknown>({ module, data: 'd' })
  const run = (task: string) => new Promise((resolve) => thread.run(task, resolve))
  t.same(await Promise.all([run('a'), run('b')]), [
    ['d', 'a', 0],
    ['d', 'b', 0],
  ])
  t.match(await run('fail'), { name: 'WorkerError', message: 'no' })
  thread.run('wait', () => t.fail('a cancelled task gets no callback')).cancel()
  t.same(await run('c'), ['d', 'c', 1])
  t.ok((await run('exit')) instanceof WorkerError)
  t.same(await run('d'), ['d', 'd', 0])
  t.equal(thread.pending, 0)
  await thread.close()
})

void t.test("the exit of an idle thread does not fail its successor's tasks", async (t) => {
  const thread = new WorkerThread<string, unknown>({ module, data: 'd', idleMs: 1 })
  t.teardown(() => thread.close())
  // Timers of equal length fire in order, so the second task starts while the first thread terminates.
  const second = await new Promise((resolve) =>
    thread.run('a', () => setTimeout(() => thread.run('b', resolve), 1)),
  )
  t.same(second, ['d', 'b', 0])
})

import t from 'tap'
import { concurrencyMax, inBatches, slowStart } from './slow-start.ts'

const upTo = (count: number) => Array.from({ length: count }, (_, index) => index)

t.test('batches double and nothing follows a batch with a failure', async (t) => {
  const called: number[] = []
  const failingAt = (failing: number) => async (index: number) => {
    called.push(index)
    if (index === failing) throw new Error('quota')
  }
  t.same(await slowStart(upTo(10), failingAt(-1)), [])
  t.same(called.splice(0), upTo(10))
  t.match(await slowStart(upTo(100), failingAt(3)), [{ message: 'quota' }])
  t.same(called.splice(0), upTo(7))
  t.same(await slowStart([], failingAt(0)), [])
})

t.test('concurrency is limited', async (t) => {
  let running = 0
  let most = 0
  const call = async () => {
    running += 1
    most = Math.max(most, running)
    await Promise.resolve()
    running -= 1
  }
  await slowStart(upTo(500), call)
  await inBatches(upTo(500), call)
  t.equal(most, concurrencyMax)
})

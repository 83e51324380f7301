import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { cpuSecondsOf, setDeadline } from './deadline.ts'

/** How many times its timeout a job gets with that share of a core. */
async function stretchWith(share: number): Promise<number> {
  const timeoutSeconds = 0.01
  let checks = 0
  const cpuSeconds = () => (++checks * share * timeoutSeconds) / 10
  const seconds = await new Promise<number>((resolve) => setDeadline(timeoutSeconds, cpuSeconds, resolve))
  return Math.round(seconds / timeoutSeconds)
}

void t.test(
  'a starved job gets its timeout in CPU time, and an idle or spinning one no extension',
  async (t) => {
    t.same(await Promise.all([0, 0.01, 0.03, 0.25, 1].map(stretchWith)), [1, 1, 20, 4, 1])
  },
)

void t.test('the CPU time of a job includes that of a worker in another process group', async (t) => {
  const before = cpuSecondsOf(process.pid)
  const script = 'while (process.cpuUsage().user < 4e5); console.log(); process.stdin.resume()'
  const worker = spawn(process.execPath, ['-e', script], { detached: true })
  await once(worker.stdout, 'data')
  t.equal(cpuSecondsOf(process.pid) - before > 0.3, process.platform === 'linux')
  worker.stdin.end()
})

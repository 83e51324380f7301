import t from 'tap'
import { setDeadline } from './deadline.ts'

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

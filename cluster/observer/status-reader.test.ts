import t from 'tap'
import type { ProcessObservation } from '../supervisor/observation.ts'
import { StatusReader } from './status-reader.ts'

/**
 * One character per poll: `a` responds, `-` does not, `p` responds and is paused, `n` is a new process that
 * does not respond.
 */
function bridged(looks: string): string {
  const reader = new StatusReader()
  const observationOf = (sign: string): ProcessObservation => ({
    view: {
      name: 'm1',
      kind: 'store',
      phase: 'running',
      pid: sign === 'n' ? 8 : 7,
      isPaused: sign === 'p',
      restarts: 0,
      lastExit: undefined,
      startedMs: 0,
      failuresInRow: 0,
    },
    health: 'ap'.includes(sign) ? { name: 'm1', ready: true } : undefined,
    isCut: false,
  })
  return looks.replace(/./g, (sign) => (reader.bridge(observationOf(sign)).health ? 'a' : '-'))
}

void t.test('a late response is tolerated, but a long outage, a pause or a restart is not', async (t) => {
  t.same(['a----a-', 'ap-', 'an'].map(bridged), ['aaaa-aa', 'a--', 'a-'])
})

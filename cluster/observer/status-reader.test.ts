import t from 'tap'
import type { Observation } from '../supervisor/observation.ts'
import { StatusReader } from './status-reader.ts'

/**
 * One sign for each look: `a` it answers, `-` it does not, `p` it answers and is paused, `n` a new process
 * does not answer.
 */
function bridged(looks: string): string {
  const reader = new StatusReader()
  const observationOf = (sign: string): Observation => ({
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

void t.test('a late answer is bridged, but not a long silence, a pause or a restart', async (t) => {
  t.same(['a----a-', 'ap-', 'an'].map(bridged), ['aaaa-aa', 'a--', 'a-'])
})

/** 50 generated events on three machines, as root. `SKEDIA_SEED` repeats those of an earlier run. */
import t from 'tap'
import { enterUserMachine } from '../../e2e/host/user-machine.ts'
import { sendTrafficThrough } from './run.ts'
import { sampleScenario } from './scenario.ts'

const machine = await enterUserMachine(t)
const seed = Number(process.env['SKEDIA_SEED'] ?? Date.now() % 1_000_000)
const scenario = sampleScenario(seed, 50, false)
/**
 * Each machine is lost while the host still avoids the previous one, which generated events seldom achieve.
 */
const losses = [
  { kind: 'drain', node: 'n1' } as const,
  ...['n1', 'n2', 'n3'].map((node) => ({ kind: 'lose-machine', node }) as const),
]
const timeout = 3_600_000

t.setTimeout(timeout)
t.comment(`SKEDIA_SEED=${seed}`)
await t.test('traffic goes on through every event', { timeout }, (t) =>
  sendTrafficThrough(t, machine, { ...scenario, events: [...losses, ...scenario.events] }),
)

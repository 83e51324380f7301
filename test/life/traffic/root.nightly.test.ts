/** 50 generated events on three machines, as root. `SKEDIA_SEED` repeats those of an earlier run. */
import t from 'tap'
import { enterUserMachine } from '../../e2e/host/user-machine.ts'
import { sendTrafficThrough } from './run.ts'
import { sampleScenario } from './scenario.ts'

const machine = await enterUserMachine(t)
const seed = Number(process.env['SKEDIA_SEED'] ?? Date.now() % 1_000_000)
const timeout = 3_600_000

t.setTimeout(timeout)
t.comment(`SKEDIA_SEED=${seed}`)
await t.test('traffic goes on through every event', { timeout }, (t) =>
  sendTrafficThrough(t, machine, sampleScenario(seed, 50, false)),
)

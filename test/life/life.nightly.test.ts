/** Lives with fifty generated events each. `SKEDIA_SEED` repeats the events of an earlier run. */
import t from 'tap'
import { sampleEvents } from '../../harness/workloads/life/events.ts'
import { liveThrough } from './live.ts'

const seed = Number(process.env['SKEDIA_SEED'] ?? Date.now() % 1_000_000)
const timeout = 7_000_000

t.setTimeout(timeout)
t.comment(`SKEDIA_SEED=${seed}`)
void t.test('all oracles hold when events overlap', { timeout }, async (t) => {
  await liveThrough(t, sampleEvents('life', 50, seed, 8).slice(0, 50))
})

void t.test('all oracles hold after each single event', { timeout }, async (t) => {
  await liveThrough(t, sampleEvents('life', 50, seed, 0))
})

/** One life with fifty generated events. `SKEDIA_SEED` repeats the events of an earlier run. */
import t from 'tap'
import { sampleEvents } from '../events.ts'
import { liveThrough } from './live.ts'

const seed = Number(process.env['SKEDIA_SEED'] ?? Date.now() % 1_000_000)
const timeout = 7_000_000

t.setTimeout(timeout)
t.comment(`SKEDIA_SEED=${seed}`)
void t.test('a cluster is as good after each event as before', { timeout }, async (t) => {
  await liveThrough(t, sampleEvents('life', 50, seed).slice(0, 50))
})

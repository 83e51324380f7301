/** One life with the events that depend most on the real kernel. */
import t from 'tap'
import { liveThrough } from './live.ts'

const timing = { target: 'machine', atMs: 1200, durationMs: 100 }

const timeout = 380_000

t.setTimeout(timeout)
void t.test('a cluster is as good as before', { timeout }, async (t) => {
  await liveThrough(t, [
    { ...timing, kind: 'kill', target: 'n1' },
    { ...timing, kind: 'power-cut' },
    { ...timing, kind: 'move-directory', keepsOld: false },
    { ...timing, kind: 'rotate', by: 'kill', steps: 14 },
  ])
})

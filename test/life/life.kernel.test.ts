/** Lives with the events that depend most on the real kernel, and commands in the wrong order. */
import t from 'tap'
import { nightly } from '../../lib/platform/testing/skip.ts'
import { survivorTarget } from '../../harness/workloads/life/pod-claims.ts'
import { liveThrough } from './live.ts'

const timing = { target: 'machine', atMs: 1200, durationMs: 100 }
const overlapping = { ...timing, kind: 'command', atMs: 100, when: 'previous-fault' } as const

const timeout = 380_000

t.setTimeout(2 * timeout)
void t.test('a cluster is as good as before', { timeout }, async (t) => {
  await liveThrough(t, [
    { ...timing, kind: 'cut', target: 'm1', to: 'm2' },
    { ...overlapping, action: 'pause', target: 'leader' },
    { ...overlapping, action: 'kill', target: 'scheduler' },
    { ...overlapping, action: 'resume', target: 'c1' },
    { ...overlapping, action: 'start', target: 'leader' },
    { ...overlapping, action: 'pause', target: survivorTarget },
    { ...timing, kind: 'kill', target: 'n1', atMs: 0, when: 'previous-fault' },
    { ...timing, kind: 'power-cut' },
  ])
})

void t.test(
  'a cluster that was moved finishes a rotation that was killed',
  { timeout, ...nightly },
  async (t) => {
    await liveThrough(t, [
      { ...timing, kind: 'move-directory', keepsOld: false },
      { ...timing, kind: 'rotate', by: 'kill', steps: 14 },
    ])
  },
)

/** Each lasting fault of the disk, with each kind of restart during it. A search draws these pairs rarely. */
import t from 'tap'
import type { Fault } from '../../../../lib/faults/fault.ts'
import { layerNamed } from '../catalog.ts'

const timing = { target: 'machine', atMs: 500, durationMs: 2000 }
const disks: readonly Fault[] = [
  { ...timing, kind: 'no-inodes' },
  { ...timing, kind: 'full-disk' },
  { ...timing, kind: 'read-only-disk' },
  { ...timing, kind: 'read-only-disk', target: 'n1' },
  { ...timing, kind: 'full-store' },
  { ...timing, kind: 'absent-disk', directory: 'nodes' },
]
const restarts: readonly Fault[] = [
  { ...timing, kind: 'power-cut' },
  { ...timing, kind: 'down-and-up' },
  { ...timing, kind: 'upgrade' },
  { ...timing, kind: 'kill', target: 'n1' },
]

const layer = await layerNamed('life').load()
t.setTimeout(3_600_000)
for (const disk of disks)
  for (const restart of restarts)
    await t.test(
      `the advice works after ${disk.kind} of ${disk.target} and ${restart.kind}`,
      { timeout: 600_000 },
      async (t) => {
        const schedule = [disk, { ...restart, when: 'previous-fault' as const }]
        const { run } = await layer.run({ scope: 'life', seed: '1', schedule }, {})
        t.same(run.verdict.violations, [])
      },
    )

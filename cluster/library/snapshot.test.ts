import t from 'tap'
import { snapshotConformance } from './snapshot.conformance.ts'

const timeout = 120_000

t.setTimeout(2 * timeout)
for (const isolation of ['sim', 'inproc'] as const)
  t.test(`snapshots in ${isolation}`, { timeout }, (t) => snapshotConformance(t, { isolation }))

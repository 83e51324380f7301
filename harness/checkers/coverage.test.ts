import t from 'tap'
import type { Injection, VolumeCounts } from '../../lib/faults/fault.ts'
import { coverageOf } from './coverage.ts'

function powerCut(volumes: VolumeCounts): Injection {
  const fault = { kind: 'power-cut', target: 'n1', atMs: 0, durationMs: 1 } as const
  return { fault, targets: ['n1'], startMs: 0, endMs: 1, evidence: 'any wording', volumes }
}

t.test('power cuts test syncing only on the disks that they hit', async (t) => {
  const warningsOf = (...cuts: readonly VolumeCounts[]) => coverageOf([], cuts.map(powerCut), []).warnings
  const [miss, hit] = [
    { disks: 0, directories: 0 },
    { disks: 1, directories: 0 },
  ]
  t.same(warningsOf(), [])
  t.same(warningsOf(miss), ['syncing was not tested: no power cut hit the disk of a claim'])
  t.same(warningsOf(miss, hit), [])
  t.match(warningsOf({ disks: 1, directories: 1 }), [/not tested on volumes that are directories/])
})

import t from 'tap'
import type { Lease } from '../../api/types.ts'
import { SimWorld } from '../../platform/sim/index.ts'
import { LeaseTiming } from './lease-timing.ts'

function timingWithPause(pauseMs: number): LeaseTiming {
  const { clock } = new SimWorld(1n).startProcess({ name: 'c1' }).platform
  return new LeaseTiming({ ...clock, gcPauseMs: () => pauseMs })
}

const lease: Lease = {
  apiVersion: 'coordination.k8s.io/v1',
  kind: 'Lease',
  metadata: { name: 'test' },
  spec: { leaseDurationSeconds: 15 },
}

t.test(
  "a leader's promise to renew allows for a garbage collection, up to the Lease's duration",
  async (t) => {
    t.equal(timingWithPause(0).renewsWithinMs(lease), 2000)
    t.equal(timingWithPause(5000).renewsWithinMs(lease), 7000)
    t.equal(timingWithPause(50_000).renewsWithinMs(lease), 15_000)
  },
)

t.test('a leader that may pause does not promise to renew at once when asked', async (t) => {
  t.ok(timingWithPause(0).isPrompt())
  t.notOk(timingWithPause(5000).isPrompt())
})

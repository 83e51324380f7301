import t from 'tap'
import { cgroupStats } from '../runtime/oci/cgroup-stats.ts'
import { podWithSpec } from '../testing/pod-fixtures.ts'
import { cadvisorMetrics } from './exposition.ts'
import { statsSummaryOf } from './summary.ts'

t.test('the pressure of a cgroup appears in the summary and the metrics', async (t) => {
  const files = new Map([
    ['memory.current', '1'],
    [
      'io.pressure',
      'some avg10=1.50 avg60=0.25 avg300=0.00 total=2500000\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=7\n',
    ],
  ])
  const stats = cgroupStats(2, (_, name) => files.get(name))
  if (stats === undefined) throw new Error('no stats')
  const usage = { ...stats, atMs: 0, cpuNanoCores: undefined }
  const pods = [
    { pod: podWithSpec({}), containers: [{ name: 'c', image: '', id: '', startedAtMs: 0, usage }] },
  ]
  const node = {
    name: 'n1',
    startedAtMs: 0,
    usage,
    memoryAvailableBytes: 0,
    disk: { availableBytes: 0, capacityBytes: 0 },
  }
  const psi = { some: { avg10: 1.5, avg60: 0.25, avg300: 0, total: 2_500_000 }, full: { total: 7 } }
  t.match(statsSummaryOf(node, pods), { node: { io: { psi } }, pods: [{ containers: [{ io: { psi } }] }] })
  t.match(cadvisorMetrics(node, pods), /^container_pressure_io_waiting_seconds_total.* 2\.5$/m)
  t.notMatch(cadvisorMetrics(node, pods), 'pressure_cpu')
})

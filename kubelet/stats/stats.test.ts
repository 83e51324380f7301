import t from 'tap'
import { podWithSpec } from '../testing/pod-fixtures.ts'
import { cadvisorMetrics, resourceMetrics } from './exposition.ts'
import { CpuRates } from './stats.ts'
import { type PodUsage, statsSummaryOf, type Usage } from './summary.ts'

const atMs = Date.UTC(2026, 0, 1)
const usage: Usage = {
  atMs,
  cpuNanoseconds: 2_500_000_000,
  cpuNanoCores: 250_000_000,
  memoryBytes: 3000,
  workingSetBytes: 2000,
  rssBytes: 1500,
}
const container = { image: 'web:1', startedAtMs: atMs, usage }
const pods: readonly PodUsage[] = [
  {
    pod: { ...podWithSpec({ containers: [] }), metadata: { name: 'web', namespace: 'default', uid: 'u' } },
    containers: [
      { ...container, name: 'a', id: 'ida' },
      { ...container, name: 'b', id: 'idb' },
    ],
  },
]
const node = {
  name: 'n1',
  startedAtMs: atMs,
  usage,
  memoryAvailableBytes: 7000,
  disk: { availableBytes: 10, capacityBytes: 30 },
}

void t.test('a rate covers the time since the previous sample, but never less than a second', async (t) => {
  const rates = new CpuRates()
  const note = (ms: number, spentMs: number) =>
    rates.note('c', { atMs: ms, cpuNanoseconds: spentMs * 1_000_000 })
  t.equal(note(0, 0), undefined)
  t.equal(note(10_000, 2500), 250_000_000, 'a quarter of a core')
  t.equal(note(10_100, 2600), 257_425_743, 'measured from the first sample, not over 100 ms')
  rates.keep(new Set())
  t.equal(note(20_000, 2600), undefined, 'a container that is gone is forgotten')
})

void t.test('the summary reports each container and the pod total', async (t) => {
  t.match(statsSummaryOf(node, pods), {
    node: { nodeName: 'n1', memory: { availableBytes: 7000, workingSetBytes: 2000 }, fs: { usedBytes: 20 } },
    pods: [
      {
        podRef: { name: 'web', namespace: 'default', uid: 'u' },
        containers: [{ name: 'a', cpu: { usageNanoCores: 250_000_000 } }, { name: 'b' }],
        cpu: { usageNanoCores: 500_000_000, usageCoreNanoSeconds: 5_000_000_000 },
        memory: { workingSetBytes: 4000, rssBytes: 3000 },
      },
    ],
  })
})

void t.test('metrics have a sample per container, pod and node', async (t) => {
  const text = resourceMetrics(node, pods)
  t.match(text, 'container_cpu_usage_seconds_total{container="a",namespace="default",pod="web"} 2.5\n')
  t.match(text, 'pod_memory_working_set_bytes{namespace="default",pod="web"} 4000\n')
  t.match(text, '# TYPE node_cpu_usage_seconds_total counter\nnode_cpu_usage_seconds_total 2.5\n')
  t.match(
    cadvisorMetrics(node, pods),
    /container_memory_usage_bytes\{container="b",id="\/idb",image="web:1",name="idb"/,
  )
})

import t from 'tap'
import type { PodSpec } from '../../lib/api/types.ts'
import { createFakeNodeHost } from '../runtime/fake/fake-node-host.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { testContainer, podWithSpec } from '../testing/pod-fixtures.ts'
import { hasStorageLimit, storageExcess } from './local-storage.ts'
import { evictionMessage, evictionOrder } from './ranking.ts'
import { parseThresholds, shortagesOf, thresholdsDefault } from './thresholds.ts'

const mebibyte = 1024 ** 2

t.test('a threshold is a quantity or a percentage, and an unknown signal is rejected', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'n1', machine: world.machine('n1') }).platform
  const baseline = await createFakeNodeHost({ clock }, { podCidr: '10.244.0.0/24' }).usage()
  const short = (more: object, text = thresholdsDefault) =>
    shortagesOf(parseThresholds(text), { ...baseline, ...more }, 8000 * mebibyte).map(({ signal }) => signal)
  t.same(short({}), [])
  t.same(short({ memoryAvailableBytes: 99 * mebibyte }), ['memory.available'])
  t.same(short({ diskAvailableBytes: baseline.diskCapacityBytes * 0.12 }), ['imagefs.available'])
  t.same(short({ memoryAvailableBytes: 700 * mebibyte }, 'memory.available<10%'), ['memory.available'])
  t.throws(() => parseThresholds('memory.free<1'), /invalid eviction threshold "memory.free<1"/)
})

const volumes = [{ name: 'v', emptyDir: { sizeLimit: '1Mi' } }]
const limited = (limit: string) =>
  testContainer('c', { resources: { limits: { 'ephemeral-storage': limit } } })

t.test('an eviction names the exceeded limit: emptyDir, container or pod', async (t) => {
  const excess = (spec: Partial<PodSpec>, volume: number, container: number) =>
    storageExcess(podWithSpec(spec), {
      volumes: new Map([['v', volume * mebibyte]]),
      containers: new Map([['c', container * mebibyte]]),
    })
  t.equal(excess({ volumes }, 1, 99), undefined)
  t.equal(excess({ volumes }, 2, 0), 'Usage of EmptyDir volume "v" exceeds the limit "1Mi". ')
  t.match(excess({ containers: [limited('3Mi')] }, 2, 2), /Pod ephemeral .* exceeds the total limit .* 3Mi/)
  t.match(excess({ containers: [limited('3Mi'), testContainer('d')] }, 0, 4), /Container c exceeded/)
  t.ok(hasStorageLimit(podWithSpec({ volumes })))
  t.notOk(hasStorageLimit(podWithSpec({ volumes: [{ name: 'v', emptyDir: {} }] })))
})

t.test('pods are ranked by exceeding their request, then by priority, then by usage', async (t) => {
  const pod = (name: string, memory: string, priority: number) =>
    podWithSpec({ priority, containers: [testContainer('c', { resources: { requests: { memory } } })] }, name)
  const shortage = {
    resource: 'memory',
    pressure: 'Memory',
    signal: 'memory.available',
    threshold: '100Mi',
    left: 1024,
  } as const
  const order = evictionOrder(
    [
      { pod: pod('within', '100Mi', 0), used: 50 * mebibyte },
      { pod: pod('important', '1Mi', 9), used: 500 * mebibyte },
      { pod: pod('small', '1Mi', 0), used: 2 * mebibyte },
      { pod: pod('greedy', '1Mi', 0), used: 90 * mebibyte },
      { pod: pod('system', '1Mi', 2_000_000_000), used: 900 * mebibyte },
    ],
    shortage,
  )
  t.same(
    order.map((one) => one.pod.metadata.name),
    ['greedy', 'small', 'important', 'within'],
  )
  const [first] = order
  t.match(
    first && evictionMessage(first, shortage),
    /low on resource: memory.*was using 92160Ki, request is 1024Ki/,
  )
})

import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { hugePageLimitsOf, hugePageVolumeOf } from './huge-pages.ts'
import { testContainer, podWithSpec } from '../testing/pod-fixtures.ts'
import { SimulatedNode } from '../testing/simulated-node.ts'

const hugePages = [
  { pageBytes: 2 << 20, count: 512 },
  { pageBytes: 1 << 30, count: 1 },
]
const requesting = (limits: Readonly<Record<string, string>>) =>
  testContainer('c', { resources: { limits, requests: limits } })

t.test('huge pages are advertised and subtracted from allocatable memory', async (t) => {
  const node = new SimulatedNode({ hugePages })
  await node.start()
  for (const name of ['first', 'second'])
    await node.create(name, { containers: [requesting({ 'hugepages-2Mi': '600Mi' })] })
  await node.run(1000)
  t.has(node.api.get(nodes, undefined, 'n1')?.status.allocatable, {
    'hugepages-2Mi': '1Gi',
    'hugepages-1Gi': '1Gi',
    memory: '6Gi',
  })
  t.same(await node.running(), ['first/c/0'])
  t.equal((await node.pod('second'))?.status?.reason, 'OutOfhugepages-2Mi')
})

t.test('the limit is zero for a page size that the container did not request', async (t) => {
  t.same(hugePageLimitsOf(requesting({ 'hugepages-2Mi': '4Mi' }), hugePages), [
    { pageSize: '2MB', limit: 4 << 20 },
    { pageSize: '1GB', limit: 0 },
  ])
})

t.test("a volume's page size comes from its medium, or from the pod's only size", async (t) => {
  const pod = podWithSpec({ containers: [requesting({ 'hugepages-2Mi': '4Mi', 'hugepages-1Gi': '1Gi' })] })
  t.same(hugePageVolumeOf(pod, 'HugePages-2Mi'), { pageBytes: 2 << 20, limitBytes: 4 << 20 })
  t.throws(() => hugePageVolumeOf(pod, 'HugePages'), /several sizes/)
  t.throws(() => hugePageVolumeOf(podWithSpec(), 'HugePages'), /needs a container with a limit/)
})

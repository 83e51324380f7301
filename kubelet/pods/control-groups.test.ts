import t from 'tap'
import type { ResourceRequirements } from '../../lib/api/types.ts'
import { qosCgroups, podGroup } from './control-groups.ts'
import { testContainer, podWithSpec } from '../testing/pod-fixtures.ts'

const podWith = (...all: ResourceRequirements[]) =>
  podWithSpec({ containers: all.map((resources, index) => testContainer(`c${index}`, { resources })) })
const requesting = (cpu: string) => podWith({ requests: { cpu } })

t.test("a pod's cgroup is under its QoS class and weighted by its requests", async (t) => {
  const burstable = podWith({ requests: { cpu: '500m' } }, { requests: { cpu: '500m' } })
  t.match(podGroup(burstable, undefined), {
    path: 'kubepods/burstable/poduid-web',
    resources: { cpuShares: 1024 },
  })
  t.match(podGroup(podWithSpec(), 99), {
    path: 'kubepods/besteffort/poduid-web',
    resources: { cpuShares: 2, pidsLimit: 99 },
  })
})

t.test('a pod is limited when each of its containers is', async (t) => {
  const limits = { cpu: '250m', memory: '64Mi' }
  t.match(podGroup(podWith({ limits }, { limits }), undefined), {
    path: 'kubepods/poduid-web',
    resources: { cpuShares: 512, cpuQuotaUs: 50_000, memoryLimitBytes: 128 * 1024 ** 2 },
  })
  t.same(Object.keys(podGroup(podWith({ limits }, {}), undefined).resources), ['cpuShares', 'cpuPeriodUs'])
})

t.test('the Burstable cgroup is weighted by total requests, and BestEffort has the minimum', async (t) => {
  const groups = qosCgroups([requesting('1'), requesting('500m'), podWithSpec()], 4000)
  t.same(
    groups.map(({ path, resources }) => [path, resources.cpuShares]),
    [
      ['kubepods', 4096],
      ['kubepods/burstable', 1536],
      ['kubepods/besteffort', 2],
    ],
  )
})

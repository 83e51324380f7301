import t from 'tap'
import { services } from '../../lib/api/core/service.ts'
import { ipAddresses } from '../../lib/api/networking/ip-address.ts'
import { serviceCIDRs } from '../../lib/api/networking/service-cidr.ts'
import type { Service, ServiceCIDR } from '../../lib/api/types.ts'
import { serviceCidrFinalizer } from './controller.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'

const rangeOf = (name: string, cidr: string): ServiceCIDR => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'ServiceCIDR',
  metadata: { name },
  spec: { cidrs: [cidr] },
})

t.test(
  'a ServiceCIDR becomes Ready and cannot be deleted while needed, and IPAddresses track Services',
  async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: ['service-cidr-controller'] })
    const { api } = world
    api.set(serviceCIDRs, rangeOf('kubernetes', '10.96.0.0/16'))
    api.set(serviceCIDRs, rangeOf('more', '10.97.0.0/16'))
    const metadata = { name: 'web', namespace: 'default' }
    const service: Service = {
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { clusterIPs: ['10.96.0.9'] },
    }
    api.set(services, service)
    const ready = (name: string) => api.get(serviceCIDRs, undefined, name)?.status?.conditions?.[0]
    await world.until(() => ready('kubernetes') !== undefined && ready('more') !== undefined, 'conditions')
    t.match([ready('kubernetes'), ready('more')], [{ status: 'True' }, { status: 'True' }])
    t.same(api.get(serviceCIDRs, undefined, 'more')?.metadata.finalizers, [serviceCidrFinalizer])
    for (const name of ['kubernetes', 'more']) {
      api.delete(serviceCIDRs, undefined, name)
    }
    await world.until(() => api.get(serviceCIDRs, undefined, 'more') === undefined, 'the free range to go')
    await world.until(() => ready('kubernetes')?.reason === 'Terminating', 'the other to wait')
    api.set(serviceCIDRs, rangeOf('wide', '10.96.0.0/12'))
    await world.until(() => ready('kubernetes') === undefined, 'it to go too')
    t.match(api.all(ipAddresses), [{ metadata: { name: '10.96.0.9' }, spec: { parentRef: metadata } }])
    api.remove(services, 'default', 'web')
    await world.until(() => api.all(ipAddresses).length === 0, 'the address to go with its Service')
  },
)

t.test('a ServiceCIDR is kept for a Service that the cache lacks', async (t) => {
  const world = await ClusterWorld.start(2n, { controllers: ['service-cidr-controller'] })
  const { api } = world
  api.set(serviceCIDRs, rangeOf('more', '10.97.0.0/16'))
  await world.run(5000)
  api.silenceWatches(services)
  api.set(services, {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web' },
    spec: { clusterIPs: ['10.97.0.9'] },
  })
  api.delete(serviceCIDRs, undefined, 'more')
  await world.run(60_000)
  t.ok(api.get(serviceCIDRs, undefined, 'more'))
})

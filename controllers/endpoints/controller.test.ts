import t from 'tap'
import { pods } from '../../lib/api/core/pod.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { testPod } from '../testing/objects.ts'

const service = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default' },
  spec: { clusterIP: '10.96.0.9', ipFamilies: ['IPv4'], selector: { app: 'web' }, ports: [{ port: 80 }] },
}

t.test("a new Service takes over its predecessor's slice only with current caches", async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['endpointslice-controller'] })
  const { api } = world
  const slice = () => api.all(endpointSlices)[0]
  api.set(pods, testPod({ name: 'p', ip: '10.1.0.1', nodeName: 'n1', labels: { app: 'web' } }))
  api.set(services, service)
  await world.until(() => slice()?.endpoints.length === 1, 'the endpoint')
  const ownerOf = () => slice()?.metadata.ownerReferences?.[0]?.uid
  const predecessor = ownerOf()
  api.silenceWatches(pods)
  api.remove(pods, 'default', 'p')
  api.remove(services, 'default', 'web')
  api.set(services, service)
  await world.until(() => ownerOf() !== predecessor, 'the new owner')
  t.same(slice()?.endpoints ?? [], [])
})

/** Dynamic resource allocation through a whole cluster, with simulated devices. */
import t from 'tap'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'

const apiVersion = 'resource.k8s.io/v1'
const namespace = 'default'
const selecting = (expression: string) => [{ cel: { expression } }]

async function gpuCluster() {
  const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 2 })
  const annotations = { 'simulation.skedia.dev/devices': 'gpu.example.com=2' }
  await cluster.client.resource(resources.nodes).patch('n2', { metadata: { annotations } }, { type: 'merge' })
  await cluster.apply({
    apiVersion,
    kind: 'DeviceClass',
    metadata: { name: 'gpu' },
    spec: { selectors: selecting('device.driver == "gpu.example.com"') },
  })
  const pods = cluster.client.resource(resources.pods, namespace)
  const create = (name: string, request: object) =>
    cluster.apply(
      {
        apiVersion,
        kind: 'ResourceClaimTemplate',
        metadata: { name, namespace },
        spec: { spec: { devices: { requests: [{ name: 'gpu', ...request }] } } },
      },
      {
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name, namespace },
        spec: {
          resourceClaims: [{ name: 'gpu', resourceClaimTemplateName: name }],
          containers: [{ name: 'c', image: 'trainer:1', resources: { claims: [{ name: 'gpu' }] } }],
        },
      },
    )
  const devicesOf = async (name: string) => {
    const { status } = await cluster.waitFor(`${name} to run`, async () => {
      const pod = await pods.get(name)
      return pod.status?.phase === 'Running' && pod
    })
    const claim = await cluster.client
      .resource(resourceClaims, namespace)
      .get(status?.resourceClaimStatuses?.[0]?.resourceClaimName ?? '')
    return claim.status?.allocation?.devices?.results?.map(
      ({ request, pool, device }) => `${request} ${pool}/${device}`,
    )
  }
  return { cluster, pods, create, devicesOf, [Symbol.asyncDispose]: () => cluster.close() }
}

void t.test('a pod waits for a free device, says why, and gets it when another pod goes', async (t) => {
  await using world = await gpuCluster()
  const { cluster, pods, create, devicesOf } = world
  await create('first', {
    exactly: {
      deviceClassName: 'gpu',
      selectors: selecting('device.attributes["gpu.example.com"].index == 1'),
    },
  })
  t.same(await devicesOf('first'), ['gpu n2/device-1'])
  await create('second', {
    firstAvailable: [
      { name: 'pair', deviceClassName: 'gpu', count: 2 },
      { name: 'one', deviceClassName: 'gpu' },
    ],
  })
  t.same(await devicesOf('second'), ['gpu/one n2/device-0'])
  await create('third', { exactly: { deviceClassName: 'gpu' } })
  const message = await cluster.waitFor(
    'an explanation',
    async () =>
      (await pods.get('third')).status?.conditions?.find(({ message }) => message?.includes('device'))
        ?.message,
  )
  t.match(message, /gpu/)
  await pods.delete('first')
  t.same(await devicesOf('third'), ['gpu n2/device-1'])
})

void t.test('a NoExecute taint on a device evicts its pod, and its claim goes too', async (t) => {
  await using world = await gpuCluster()
  const { cluster, pods, create, devicesOf } = world
  await create('job', { exactly: { deviceClassName: 'gpu', allocationMode: 'All' } })
  t.same(await devicesOf('job'), ['gpu n2/device-0', 'gpu n2/device-1'])
  const taint = [{ op: 'add', path: '/spec/devices/0/taints', value: [{ key: 'hot', effect: 'NoExecute' }] }]
  await cluster.client.resource(resourceSlices).patch('n2-gpu.example.com', taint, { type: 'json' })
  await cluster.waitFor(
    'the claim to go',
    async () => (await cluster.client.resource(resourceClaims, namespace).list()).items.length === 0,
  )
  t.same((await pods.list()).items, [])
})

void t.test('a quota limits the devices of a class', async (t) => {
  await using world = await gpuCluster()
  const { cluster } = world
  const hard = { 'gpu.deviceclass.resource.k8s.io/devices': '1' }
  await cluster.apply({
    apiVersion: 'v1',
    kind: 'ResourceQuota',
    metadata: { name: 'gpus', namespace },
    spec: { hard },
  })
  await cluster.waitFor(
    'the usage',
    async () => (await cluster.client.resource(resources.resourceQuotas, namespace).get('gpus')).status?.used,
  )
  const requests = [{ name: 'gpu', exactly: { deviceClassName: 'gpu', count: 2 } }]
  await t.rejects(
    cluster.apply({
      apiVersion,
      kind: 'ResourceClaim',
      metadata: { name: 'two', namespace },
      spec: { devices: { requests } },
    }),
    /exceeded quota/,
  )
})

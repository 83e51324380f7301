/** What Kubernetes 1.34 to 1.36 add to pods, through a whole cluster. */
import t from 'tap'
import { volumeAttributesClasses } from '../../lib/api/storage/volume-attributes-class.ts'
import type { PodSpec, PodStatus } from '../../lib/api/types.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'

const image = 'app:1'
const cluster = await startCluster({ isolation: 'sim', members: 1, kubernetesVersion: '1.36' })
t.teardown(() => cluster.close())
const pods = cluster.client.resource(resources.pods, 'default')

async function create(
  name: string,
  spec: PodSpec,
  script: Readonly<Record<string, string>> = {},
): Promise<void> {
  const annotations = Object.fromEntries(
    Object.entries(script).map(([key, value]) => [`simulation.skedia.dev/${key}`, value]),
  )
  await cluster.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', annotations },
    spec,
  })
}

function statusOnce(name: string, holds: (status: PodStatus) => unknown): Promise<PodStatus> {
  const probe = async () => {
    const { status = {} } = await pods.get(name)
    return Boolean(holds(status)) && status
  }
  return cluster.waitFor(`${name} to reach ${String(holds)}`, probe)
}

const ruleOn42 = (action: string) => ({
  restartPolicy: 'Never',
  restartPolicyRules: [{ action, exitCodes: { operator: 'In', values: [42] } }],
})

void t.test("a container's restart rules and policy override the pod's", async (t) => {
  await create(
    'retried',
    { restartPolicy: 'Never', containers: [{ name: 'c', image, ...ruleOn42('Restart') }] },
    { 'exit-code': '42' },
  )
  t.match(await statusOnce('retried', (status) => status.containerStatuses?.[0]?.restartCount), {
    phase: 'Running',
  })
  await create('final', { containers: [{ name: 'c', image, ...ruleOn42('Restart') }] }, { 'exit-code': '1' })
  t.match(await statusOnce('final', ({ phase }) => phase === 'Failed'), {
    containerStatuses: [{ restartCount: 0 }],
  })
})

void t.test('RestartAllContainers runs the init containers again, and keeps the address', async (t) => {
  const containers = [
    { name: 'worker', image },
    { name: 'watcher', image, ...ruleOn42('RestartAllContainers') },
  ]
  const script = { 'exit-code.watcher': '42', 'exit-after.watcher': '5s', 'exit-after.worker': 'never' }
  await create(
    'again',
    { restartPolicy: 'Never', initContainers: [{ name: 'setup', image }], containers },
    script,
  )
  const { podIP } = await statusOnce('again', ({ phase }) => phase === 'Running')
  const status = await statusOnce('again', (one) =>
    one.containerStatuses?.every(({ restartCount, ready }) => restartCount === 1 && ready),
  )
  t.match(status, { podIP, phase: 'Running', initContainerStatuses: [{ restartCount: 1 }] })
  t.match(
    status.conditions?.find(({ type }) => type === 'AllContainersRestarting'),
    { status: 'False' },
  )
})

void t.test(
  'RestartAllContainers by a container that exits at once also restarts the later ones',
  async (t) => {
    const containers = [
      { name: 'source', image, ...ruleOn42('RestartAllContainers') },
      ...['a', 'b'].map((name) => ({ name, image })),
    ]
    const script = { 'exit-code.source': '42', 'exit-after.source': '0s', 'exit-after': 'never' }
    await create('early', { restartPolicy: 'Never', containers }, script)
    const status = await statusOnce('early', (one) =>
      one.containerStatuses?.some(({ restartCount }) => restartCount > 0),
    )
    t.same(
      status.containerStatuses?.filter(({ lastState }) => !lastState?.terminated),
      [],
    )
    await pods.delete('early')
  },
)

void t.test('pod-level resources are resized in place, and the status names the generation', async (t) => {
  await create('resized', { resources: { limits: { memory: '200Mi' } }, containers: [{ name: 'c', image }] })
  await statusOnce(
    'resized',
    ({ phase, observedGeneration }) => phase === 'Running' && observedGeneration === 1,
  )
  const smaller = { limits: { memory: '100Mi' }, requests: { memory: '100Mi' } }
  await pods.patch('resized', { spec: { resources: smaller } }, { type: 'merge', subresource: 'resize' })
  const status = await statusOnce('resized', ({ observedGeneration }) => observedGeneration === 2)
  t.match(status, { resources: smaller, containerStatuses: [{ restartCount: 0 }] })
  t.match(
    status.conditions?.find(({ type }) => type === 'PodScheduled'),
    { observedGeneration: 2 },
  )
})

void t.test('the replacement of a force-deleted pod is admitted while that one still stops', async (t) => {
  const { status } = await cluster.client.resource(resources.nodes).get('n1')
  const container = { name: 'c', image, resources: { requests: { cpu: status?.allocatable?.['cpu'] ?? '' } } }
  const lifecycle = { preStop: { sleep: { seconds: 25 } } }
  await create('old', { nodeName: 'n1', containers: [{ ...container, lifecycle }] })
  await statusOnce('old', ({ phase }) => phase === 'Running')
  await pods.delete('old', { gracePeriodSeconds: 0 })
  await create('new', { nodeName: 'n1', containers: [container] })
  t.match(await statusOnce('new', ({ phase }) => phase !== 'Pending'), { phase: 'Running' })
})

void t.test('a Deployment counts its terminating pods', async (t) => {
  const labels = { app: 'slow' }
  const containers = [{ name: 'c', image, lifecycle: { preStop: { sleep: { seconds: 20 } } } }]
  const deployment = (replicas: number) => ({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'slow', namespace: 'default' },
    spec: {
      replicas,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers } },
    },
  })
  const status = async () =>
    (await cluster.client.resource(resources.deployments, 'default').get('slow')).status
  await cluster.apply(deployment(2))
  await cluster.waitFor('two pods', async () => (await status())?.readyReplicas === 2)
  await cluster.apply(deployment(0))
  await cluster.waitFor('both to terminate', async () => (await status())?.terminatingReplicas === 2)
  await cluster.waitFor('both to go', async () => (await status())?.terminatingReplicas !== 2)
  await cluster.waitFor('none to be left', async () => (await status())?.terminatingReplicas === 0)
  t.notOk((await status())?.replicas)
})

void t.test('resourceVersion "0" makes an update unconditional', async (t) => {
  const node = await cluster.client.resource(resources.nodes).get('n1')
  const metadata = { ...node.metadata, resourceVersion: '0', labels: { ...node.metadata.labels, a: 'b' } }
  t.match(await cluster.client.resource(resources.nodes).update({ ...node, metadata }), {
    metadata: { labels: { a: 'b' } },
  })
})

void t.test("a pod is labelled with its node's zone when it is bound", async (t) => {
  const labels = { 'topology.kubernetes.io/zone': 'north' }
  await cluster.client.resource(resources.nodes).patch('n1', { metadata: { labels } }, { type: 'merge' })
  await create('zoned', { nodeSelector: labels, containers: [{ name: 'c', image }] })
  await statusOnce('zoned', ({ phase }) => phase === 'Running')
  t.match((await pods.get('zoned')).metadata.labels, labels)
})

void t.test('a resize is refused if the node is too small, or does not declare the feature', async (t) => {
  const status = { allocatable: { cpu: '1', memory: '1Gi' } }
  await cluster.client
    .resource(resources.nodes)
    .create({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'small' }, status })
  const sized = (cpu: string) => [{ name: 'c', image, resources: { requests: { cpu } } }]
  const initContainers = [{ name: 'i', image, resources: { requests: { cpu: '100m' } } }]
  await create('grown', { nodeName: 'small', initContainers, containers: sized('100m') })
  const resize = (spec: object) => pods.patch('grown', { spec }, { type: 'strategic', subresource: 'resize' })
  await t.rejects(resize({ containers: sized('2') }), /cpu/)
  await t.rejects(
    resize({ initContainers: [{ name: 'i', resources: { requests: { cpu: '200m' } } }] }),
    /InPlacePodVerticalScalingInitContainers/,
  )
})

void t.test('a VolumeAttributesClass is deleted only after the last claim that names it', async (t) => {
  await cluster.apply(
    {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'VolumeAttributesClass',
      metadata: { name: 'fast' },
      driverName: 'a.example.com',
      parameters: { iops: '9' },
    },
    {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: 'data', namespace: 'default' },
      spec: {
        volumeAttributesClassName: 'fast',
        accessModes: ['ReadWriteOnce'],
        resources: { requests: { storage: '1Gi' } },
      },
    },
  )
  const classes = cluster.client.resource(volumeAttributesClasses)
  await classes.delete('fast')
  await cluster.sleep(5000)
  t.ok((await classes.get('fast')).metadata.deletionTimestamp)
  await cluster.client.resource(resources.persistentVolumeClaims, 'default').delete('data')
  await cluster.waitFor('the class to go', async () => (await classes.list()).items.length === 0)
})

void t.test('an invalid hostnameOverride is refused even if no release is named', async (t) => {
  const lenient = await startCluster({ isolation: 'sim', members: 1 })
  t.teardown(() => lenient.close())
  for (const more of [{ hostnameOverride: 'A_b' }, { hostnameOverride: 'a', setHostnameAsFQDN: true }]) {
    const spec = { ...more, containers: [{ name: 'c', image }] }
    await t.rejects(
      lenient.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'a' }, spec }),
      /hostnameOverride/,
    )
  }
})

void t.test('a DeviceClass may name an extended resource', async (t) => {
  const apply = (extendedResourceName: string) =>
    cluster.apply({
      apiVersion: 'resource.k8s.io/v1',
      kind: 'DeviceClass',
      metadata: { name: 'gpu' },
      spec: { extendedResourceName },
    })
  await t.rejects(apply('cpu'), /must be a valid extended resource name/)
  await t.resolves(apply('nvidia.com/gpu'))
})

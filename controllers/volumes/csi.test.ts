import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { claimBoundTo, provisionedByAnnotation } from '../../lib/api/core/volume-binding.ts'
import { driverFailure } from '../../lib/api/storage/csi-calls.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { managedAttachAnnotation } from '../../lib/api/storage/csi-volumes.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import { internalError, notFound } from '../../lib/api/meta/status.ts'
import type { Unsaved, VolumeAttachment } from '../../lib/api/persisted.ts'
import { volumeAttributesClasses } from '../../lib/api/storage/volume-attributes-class.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { defined } from '../../lib/platform/assert.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { testNode, testPod } from '../testing/objects.ts'
import { planAttachments } from './attachment-plan.ts'
import { affinityOf, secretReference } from './csi-driver.ts'
import { claimOf, classOf, volumeOf } from './objects.fixture.ts'

const driver = 'disks.example.com'
const csi = { driver, volumeHandle: 'h' }
const registrationOf = (name: string) => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'CSINode',
  metadata: { name },
  spec: { drivers: [{ name: driver, nodeID: `id-${name}` }] },
})
const attachmentOf = (nodeName: string): VolumeAttachment =>
  persisted<Unsaved<VolumeAttachment>>({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'VolumeAttachment',
    metadata: persistedMeta({ name: nodeName }),
    spec: { attacher: driver, nodeName, source: { persistentVolumeName: 'v' } },
  })

t.test('a volume is attached to the nodes of its pods, and a single-node volume is detached first', (t) => {
  const plan = (
    accessModes: readonly string[],
    on: readonly string[],
    attached: readonly string[],
    inUse = '',
    { waitedMs = 0, taint = 'other', ready = 'Unknown' } = {},
  ) => {
    const made = planAttachments({
      volume: volumeOf('v', { csi, accessModes }),
      pods: on.map((nodeName) => testPod({ name: `on-${nodeName}`, nodeName })),
      attachments: attached.map(attachmentOf),
      waitedMs: () => waitedMs,
      nodeOf: (name) => ({
        ...testNode(name),
        spec: { taints: [{ key: taint, effect: 'NoExecute' }] },
        status: {
          conditions: [{ type: 'Ready', status: ready }],
          volumesInUse: name === inUse ? [`kubernetes.io/csi/${driver}^h`] : [],
        },
      }),
    })
    const detach = made.detach.map(({ spec }) => spec.nodeName)
    return { attach: made.attach, detach, blocked: made.blocked.map(({ metadata }) => metadata.name) }
  }
  const once = ['ReadWriteOnce']
  t.same(plan(once, ['n1'], []), { attach: ['n1'], detach: [], blocked: [] })
  t.same(plan(once, ['n1', 'n2'], ['n1']), { attach: [], detach: [], blocked: ['on-n2'] })
  t.same(plan(once, ['n2'], ['n1']), { attach: [], detach: ['n1'], blocked: ['on-n2'] })
  t.same(plan(once, ['n2'], ['n1'], 'n1'), { attach: [], detach: [], blocked: ['on-n2'] })
  t.same(plan(once, [], ['n1'], 'n1', { taint: 'node.kubernetes.io/out-of-service' }).detach, ['n1'])
  t.same(
    plan(once, [], ['n1'], 'n1', { waitedMs: 360_000 }).detach,
    ['n1'],
    'a NotReady node is force-detached',
  )
  t.same(
    plan(once, [], ['n1'], 'n1', { waitedMs: 360_000, ready: 'True' }).detach,
    [],
    'a Ready node never is',
  )
  t.same(plan(['ReadWriteMany'], ['n1', 'n2'], []), { attach: ['n1', 'n2'], detach: [], blocked: [] })
  t.end()
})

t.test('topology becomes node affinity, and secret name templates are expanded', (t) => {
  t.same(affinityOf([{ segments: { zone: 'a', host: 'h' } }]), {
    required: {
      nodeSelectorTerms: [
        {
          matchExpressions: [
            { key: 'host', operator: 'In', values: ['h'] },
            { key: 'zone', operator: 'In', values: ['a'] },
          ],
        },
      ],
    },
  })
  const parameters = {
    'csi.storage.k8s.io/node-stage-secret-name': '${pvc.name}-key',
    'csi.storage.k8s.io/node-stage-secret-namespace': '${pvc.namespace}',
  }
  const names = { volume: 'pv', claim: { name: 'data', namespace: 'shop' } }
  t.same(secretReference(parameters, 'node-stage', names), { name: 'data-key', namespace: 'shop' })
  t.equal(secretReference(parameters, 'provisioner', names), undefined)
  t.end()
})

/** Acts as the kubelets. Only n2 has the driver's controller service. */
function serveDriver(world: ClusterWorld): string[] {
  const calls: string[] = []
  world.api.intercept = ({ target, body }) => {
    if (target.subresource !== 'storage') return undefined
    if (target.name !== 'n2') return { type: 'refuse', error: notFound(csiDrivers, driver) }
    const method = String(propertiesOf(body).method)
    calls.push(method)
    const responses: Readonly<Record<string, unknown>> = {
      CreateVolume: { volume: { volumeId: 'disk-1', volumeContext: { size: 'big' } } },
      ControllerGetCapabilities: { capabilities: [{ rpc: { type: 'PUBLISH_UNPUBLISH_VOLUME' } }] },
      ControllerPublishVolume: { publishContext: { device: 'sdb' } },
    }
    return { type: 'respond', body: responses[method] ?? {} }
  }
  return calls
}

t.test('a CSI volume is provisioned, attached, detached and deleted', async (t) => {
  const controllers = [
    'persistentvolume-attach-detach-controller',
    'persistentvolume-binder-controller',
    'persistentvolume-protection-controller',
  ]
  const world = await ClusterWorld.start(1n, { controllers })
  const calls = serveDriver(world)
  world.api.set(nodes, testNode('n1'))
  for (const name of ['n1', 'n2'])
    world.api.set(csiNodes, {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'CSINode',
      metadata: { name },
      spec: { drivers: [{ name: driver, nodeID: `id-${name}` }] },
    })
  world.api.set(storageClasses, classOf('disks', { provisioner: driver }))
  world.api.set(persistentVolumeClaims, claimOf('c', { storageClassName: 'disks' }))
  const phase = () => world.api.get(persistentVolumeClaims, 'default', 'c')?.status.phase
  await world.until(() => phase() === 'Bound', 'the claim to be bound')
  t.match(world.api.all(persistentVolumes)[0]?.spec.csi, {
    driver,
    volumeHandle: 'disk-1',
    volumeAttributes: { size: 'big' },
  })
  const spec = { volumes: [{ name: 'd', persistentVolumeClaim: { claimName: 'c' } }] }
  const { uid: _, resourceVersion: __, ...metadata } = testPod({ name: 'user' }).metadata
  world.api.set(pods, { ...testPod({ name: 'user', nodeName: 'n1', spec }), metadata })
  const requested = () => world.api.all(volumeAttachments)
  await world.until(() => requested()[0]?.status.attached === true, 'the volume to be attached')
  t.match(requested(), [
    {
      spec: { nodeName: 'n1' },
      status: { attachmentMetadata: { device: 'sdb' } },
      metadata: { finalizers: ['external-attacher/disks-example-com'] },
    },
  ])
  const hangingOn = () => world.api.get(nodes, undefined, 'n1')?.status.volumesAttached
  await world.until(() => hangingOn() !== undefined, 'the Node to list the volume')
  t.same(hangingOn(), [{ name: `kubernetes.io/csi/${driver}^disk-1`, devicePath: '' }])
  world.api.remove(pods, 'default', 'user')
  await world.until(() => requested().length === 0, 'the volume to be detached')
  await world.until(() => hangingOn() === undefined, 'the Node to stop listing the volume')
  world.api.remove(persistentVolumeClaims, 'default', 'c')
  await world.until(() => world.api.all(persistentVolumes).length === 0, 'the volume to go')
  t.same(
    calls.filter((method) => method !== 'ControllerGetCapabilities'),
    ['CreateVolume', 'ControllerPublishVolume', 'ControllerUnpublishVolume', 'DeleteVolume'],
  )
})

/** A cluster whose node n2 serves the driver. */
async function worldWithDriver(topologyKeys: readonly string[] = []) {
  const controllers = ['binder', 'expander', 'protection'].map(
    (name) => `persistentvolume-${name}-controller`,
  )
  const world = await ClusterWorld.start(1n, { controllers })
  const { api } = world
  const spec = { drivers: [{ name: driver, nodeID: 'n2', topologyKeys }] }
  api.set(nodes, testNode('n2'))
  api.set(csiNodes, { apiVersion: 'storage.k8s.io/v1', kind: 'CSINode', metadata: { name: 'n2' }, spec })
  api.set(storageClasses, classOf('disks', { provisioner: driver }))
  const claim = () => defined(api.get(persistentVolumeClaims, 'default', 'c'), 'the claim')
  return { world, api, claim, calls: serveDriver(world) }
}

t.test('a volume is created with the attributes of its class, and follows a change of class', async (t) => {
  const { world, api, claim, calls } = await worldWithDriver()
  const addClass = (name: string) =>
    api.set(volumeAttributesClasses, {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'VolumeAttributesClass',
      metadata: { name },
      driverName: driver,
      parameters: { tier: name },
    })
  addClass('slow')
  api.set(
    persistentVolumeClaims,
    claimOf('c', { storageClassName: 'disks', volumeAttributesClassName: 'slow' }),
  )
  await world.until(() => claim().status.currentVolumeAttributesClassName === 'slow', 'the claim to be bound')
  api.set(persistentVolumeClaims, {
    ...claim(),
    spec: { ...claim().spec, volumeAttributesClassName: 'fast' },
  })
  await world.until(
    () => claim().status.modifyVolumeStatus?.status === 'Pending',
    'the missing class to be reported',
  )
  addClass('fast')
  await world.until(() => claim().status.currentVolumeAttributesClassName === 'fast', 'the modification')
  t.equal(claim().status.modifyVolumeStatus, undefined)
  t.equal(api.all(persistentVolumes)[0]?.spec.volumeAttributesClassName, 'fast')
  t.same(calls, ['CreateVolume', 'ControllerModifyVolume'])
})

t.test('a volume whose policy has changed to Retain can be deleted, and keeps its storage', async (t) => {
  for (const first of ['claim', 'volume']) {
    const { world, api, claim, calls } = await worldWithDriver()
    api.set(persistentVolumeClaims, claimOf('c', { storageClassName: 'disks' }))
    await world.until(() => claim().status.phase === 'Bound', 'the claim to be bound')
    const volume = defined(api.all(persistentVolumes)[0], 'the volume')
    api.set(persistentVolumes, {
      ...volume,
      spec: { ...volume.spec, persistentVolumeReclaimPolicy: 'Retain' },
    })
    if (first === 'claim') api.remove(persistentVolumeClaims, 'default', 'c')
    await world.run(1000)
    api.delete(persistentVolumes, undefined, volume.metadata.name)
    await world.run(1000)
    if (first === 'volume') api.remove(persistentVolumeClaims, 'default', 'c')
    await world.until(() => api.all(persistentVolumes).length === 0, 'the volume to go')
    t.same(calls, ['CreateVolume'], `the ${first} is deleted first`)
  }
})

t.test('the built-in provisioner stands back for a driver that brings its own', async (t) => {
  for (const [named, expected] of [
    [driver, []],
    [`other.${driver}`, ['CreateVolume']],
  ] as const) {
    const { world, api, calls } = await worldWithDriver()
    const containers = [
      { name: 'plugin', image: 'plugin:1', args: [`--drivername=${named}`] },
      { name: 'sidecar', image: 'registry.k8s.io/sig-storage/csi-provisioner:v5' },
    ]
    api.set(pods, testPod({ name: 'driver', spec: { containers } }))
    await world.run(1000)
    api.set(persistentVolumeClaims, claimOf('c', { storageClassName: 'disks' }))
    await world.run(10_000)
    t.same(calls, expected, named)
  }
})

t.test('only a lack of space in its topology costs a claim its selected node', async (t) => {
  const selected = 'volume.kubernetes.io/selected-node'
  for (const [code, keys, node] of [
    ['Internal', ['zone'], 'n2'],
    ['ResourceExhausted', [], 'n2'],
    ['ResourceExhausted', ['zone'], undefined],
  ] as const) {
    const { world, api, claim } = await worldWithDriver(keys)
    const error = driverFailure(code, 'the backend said: rpc error: code = ResourceExhausted')
    api.intercept = ({ target }) => (target.subresource === 'storage' ? { type: 'refuse', error } : undefined)
    api.set(
      persistentVolumeClaims,
      claimOf('c', { storageClassName: 'disks' }, { annotations: { [selected]: 'n2' } }),
    )
    await world.run(10_000)
    t.equal(claim().metadata.annotations?.[selected], node, `${code} with [${keys}]`)
  }
})

t.test('an attachment of this controller does not outlive its volume, unlike that of a user', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-attach-detach-controller'] })
  for (const name of [`csi-${'0'.repeat(64)}`, 'manual'])
    world.api.set(volumeAttachments, { ...attachmentOf('n1'), metadata: { name } })
  await world.until(() => world.api.all(volumeAttachments).length === 1, 'the attachment to be deleted')
  t.equal(world.api.all(volumeAttachments)[0]?.metadata.name, 'manual')
})

t.test('a volume that reaches the cache after its claim and its pod is attached', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-attach-detach-controller'] })
  const { api } = world
  serveDriver(world)
  api.set(csiNodes, registrationOf('n2'))
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }]
  api.set(persistentVolumeClaims, claimOf('data', { volumeName: 'v' }))
  api.set(pods, testPod({ name: 'web', nodeName: 'n1', spec: { volumes } }))
  await world.run(5000)
  api.set(persistentVolumes, volumeOf('v', { csi, claimRef: { namespace: 'default', name: 'data' } }))
  await world.until(() => api.all(volumeAttachments).length > 0, 'an attachment')
  t.match(api.all(volumeAttachments), [{ spec: { nodeName: 'n1' } }])
  await world.until(() => api.all(volumeAttachments)[0]?.status.attachError !== undefined, 'an error')
  t.notMatch(world.logLines.join('\n'), /unexpectedly/, 'a missing driver is not logged as a bug')
})

t.test('an attachment whose creation timed out does not attach a single-node volume twice', async (t) => {
  for (const [mode, isLate, left] of [
    ['ReadWriteOnce', true, 1],
    ['ReadWriteOnce', false, 1],
    ['ReadWriteMany', true, 2],
  ] as const) {
    const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-attach-detach-controller'] })
    const { api } = world
    const calls = serveDriver(world)
    const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }]
    const claimRef = { namespace: 'default', name: 'data' }
    const attached = () => api.all(volumeAttachments).filter(({ status }) => status.attached)
    api.set(persistentVolumes, volumeOf('v', { csi, claimRef, accessModes: [mode] }))
    for (const name of ['n1', 'n2']) api.set(csiNodes, registrationOf(name))
    await world.run(1000)
    for (const [index, nodeName] of ['n1', 'n2'].entries()) {
      const metadata = { name: `csi-${String(index).repeat(64)}` }
      api.set(volumeAttachments, { ...attachmentOf(nodeName), metadata })
      api.set(pods, testPod({ name: nodeName, nodeName, spec: { volumes } }))
      if (isLate) await world.until(() => attached().length > 0, 'the first attachment')
    }
    await world.run(10_000)
    t.same([api.all(volumeAttachments).length, attached().length], [left, left], mode)
    t.notOk(calls.includes('ControllerUnpublishVolume'), 'the driver never attached the other one')
  }
})

t.test('a claim is expanded whether its volume or its driver appears last', async (t) => {
  for (const last of ['volume', 'driver']) {
    const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-expander-controller'] })
    const { api } = world
    serveDriver(world)
    const status = { phase: 'Bound', capacity: { storage: '1Gi' } }
    api.set(persistentVolumeClaims, {
      ...claimBoundTo(claimOf('data', { storage: '3Gi' }), volumeOf('v')),
      status,
    })
    const claim = () => api.get(persistentVolumeClaims, 'default', 'data')
    const claimRef = { namespace: 'default', name: 'data', uid: defined(claim(), 'the claim').metadata.uid }
    const annotations = { [provisionedByAnnotation]: driver }
    const steps = [
      () =>
        api.set(persistentVolumes, volumeOf('v', { csi, hostPath: undefined, claimRef }, { annotations })),
      () => api.set(csiNodes, registrationOf('n2')),
    ]
    for (const step of last === 'volume' ? steps.toReversed() : steps) {
      await world.run(5000)
      step()
    }
    await world.until(() => claim()?.status.capacity?.['storage'] === '3Gi', 'the claim to grow', 1000)
    t.same(api.get(persistentVolumes, undefined, 'v')?.spec.capacity, { storage: '3Gi' }, last)
  }
})

t.test('a node that lists a detached volume is corrected, if the controller manages it', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-attach-detach-controller'] })
  const node = testNode('n1')
  const volumesAttached = [{ name: `kubernetes.io/csi/${driver}^h`, devicePath: '' }]
  const status = { ...node.status, volumesAttached }
  world.api.set(nodes, { ...testNode('other'), status })
  const metadata = { ...node.metadata, annotations: { [managedAttachAnnotation]: 'true' } }
  for (const change of ['a new node', 'a late update']) {
    world.api.set(nodes, { ...node, metadata, status })
    await world.run(5000)
    t.equal(world.api.get(nodes, undefined, 'n1')?.status.volumesAttached, undefined, change)
  }
  t.same(world.api.get(nodes, undefined, 'other')?.status.volumesAttached, volumesAttached)
})

t.test('an attachment is removed when a late CSIDriver says that none is required', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-attach-detach-controller'] })
  const { api } = world
  serveDriver(world)
  api.set(csiNodes, registrationOf('n2'))
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }]
  api.set(persistentVolumeClaims, claimOf('data', { volumeName: 'v' }))
  api.set(persistentVolumes, volumeOf('v', { csi, claimRef: { namespace: 'default', name: 'data' } }))
  api.set(pods, testPod({ name: 'web', nodeName: 'n2', spec: { volumes } }))
  await world.run(60_000)
  t.match(api.all(volumeAttachments), [{ status: { attached: true } }])
  api.set(csiDrivers, {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'CSIDriver',
    metadata: { name: driver },
    spec: { attachRequired: false },
  })
  await world.run(5000)
  t.same(api.all(volumeAttachments), [])
})

t.test('a failing expansion is retried with backoff, and keeps its error', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-expander-controller'] })
  const { api } = world
  let calls = 0
  api.intercept = ({ target }) => {
    if (target.subresource !== 'storage') return undefined
    calls += 1
    return { type: 'refuse', error: internalError('the pool is full') }
  }
  api.set(csiNodes, registrationOf('n2'))
  const status = { phase: 'Bound', capacity: { storage: '1Gi' } }
  api.set(persistentVolumeClaims, {
    ...claimBoundTo(claimOf('data', { storage: '3Gi' }), volumeOf('v')),
    status,
  })
  const claim = () => defined(api.get(persistentVolumeClaims, 'default', 'data'), 'the claim')
  const claimRef = { namespace: 'default', name: 'data', uid: claim().metadata.uid }
  const annotations = { [provisionedByAnnotation]: driver }
  api.set(persistentVolumes, volumeOf('v', { csi, claimRef }, { annotations }))
  await world.run(30_000)
  t.ok(calls > 5 && calls < 30, `${calls} calls`)
  t.match(claim().status.conditions, [{ type: 'Resizing', message: /the pool is full/ }])
})

t.test('an attachment is attached when its driver is registered later', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-attach-detach-controller'] })
  const { api } = world
  serveDriver(world)
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }]
  api.set(persistentVolumeClaims, claimOf('data', { volumeName: 'v' }))
  api.set(persistentVolumes, volumeOf('v', { csi, claimRef: { namespace: 'default', name: 'data' } }))
  api.set(pods, testPod({ name: 'web', nodeName: 'n2', spec: { volumes } }))
  await world.run(60_000)
  api.set(csiNodes, registrationOf('n2'))
  await world.run(1000)
  t.match(api.all(volumeAttachments), [{ status: { attached: true } }])
})

t.test('a released volume is deleted when its driver is registered later', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-binder-controller'] })
  const { api } = world
  const calls = serveDriver(world)
  const claimRef = { namespace: 'default', name: 'data', uid: 'gone' }
  const source = { csi, hostPath: undefined, claimRef, persistentVolumeReclaimPolicy: 'Delete' }
  const annotations = { [provisionedByAnnotation]: driver }
  api.set(persistentVolumes, volumeOf('v', source, { annotations, phase: 'Bound' }))
  await world.run(60_000)
  t.match(api.all(persistentVolumes), [{ status: { phase: 'Released' } }])
  api.set(csiNodes, registrationOf('n2'))
  await world.run(1000)
  t.same(calls, ['DeleteVolume'])
  t.same(api.all(persistentVolumes), [])
})

t.test('a pending claim is provisioned as soon as its driver is registered', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-binder-controller'] })
  const { api } = world
  serveDriver(world)
  api.set(nodes, testNode('n2'))
  api.set(storageClasses, classOf('disks', { provisioner: driver }))
  api.set(persistentVolumeClaims, claimOf('c', { storageClassName: 'disks' }))
  await world.run(10_000)
  api.set(csiNodes, registrationOf('n2'))
  await world.run(1000)
  t.match(api.all(persistentVolumeClaims), [{ status: { phase: 'Bound' } }])
})

t.test('an attachment that fails with a new error each time is retried with backoff', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-attach-detach-controller'] })
  const { api } = world
  serveDriver(world)
  const serve = defined(api.intercept, 'the driver')
  let calls = 0
  api.intercept = (request) => {
    if (propertiesOf(request.body).method !== 'ControllerPublishVolume') return serve(request)
    calls += 1
    return { type: 'refuse', error: internalError(`request ${calls} failed`) }
  }
  api.set(csiNodes, registrationOf('n2'))
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }]
  api.set(persistentVolumeClaims, claimOf('data', { volumeName: 'v' }))
  api.set(persistentVolumes, volumeOf('v', { csi, claimRef: { namespace: 'default', name: 'data' } }))
  api.set(pods, testPod({ name: 'web', nodeName: 'n2', spec: { volumes } }))
  await world.run(30_000)
  t.ok(calls > 5 && calls < 30, `${calls} calls`)
  api.intercept = serve
  await world.run(60_000)
  t.match(api.all(volumeAttachments), [{ status: { attached: true } }])
})

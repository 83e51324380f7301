import t from 'tap'
import { kindCatalog, findKind } from '../../lib/api/catalog.ts'
import { defaultFeatures } from '../../lib/api/features.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Node, Pod } from '../../lib/api/types.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { User } from '../authn/user.ts'
import { KindRegistry } from '../kind-registry.ts'
import { ServerWorld } from '../server.fixture.ts'
import { admissionPluginNames } from './admission-options.ts'
import { alwaysPullImages } from './always-pull-images.ts'
import { type AdmissionParts, admissionPlugins } from './catalog.ts'
import { defaultTolerationSeconds } from './default-toleration-seconds.ts'
import { denyServiceExternalIPs } from './deny-service-external-ips.ts'
import { admissionChain, type AdmissionPlugin, type Attributes } from './plugin.ts'
import { withTokenMounts } from './service-account.ts'
import { taintNodesByCondition } from './taint-nodes-by-condition.ts'

const admin: User = { name: 'admin', uid: '', groups: [], extra: {} }

function attributesOf(
  group: string,
  resource: string,
  object: KubeObject | undefined,
  more: Partial<Attributes> = {},
): Attributes {
  return {
    operation: 'CREATE',
    kind: defined(findKind(group, 'v1', resource), resource),
    subresource: '',
    namespace: 'default',
    name: object?.metadata.name ?? '',
    user: admin,
    dryRun: false,
    object,
    oldObject: undefined,
    ...more,
  }
}

function pod(spec: object = {}, metadata: object = {}): KubeObject {
  return {
    kind: 'Pod',
    apiVersion: 'v1',
    metadata: { name: 'p', ...metadata },
    spec: { containers: [{ name: 'c' }], ...spec },
  }
}

void t.test('mutating plugins run in order, each on the output of the previous one', async (t) => {
  const label = (name: string): AdmissionPlugin => ({
    name,
    mutate: async (_attributes, object) => ({
      ...object,
      metadata: {
        ...object.metadata,
        labels: {
          ...object.metadata.labels,
          [name]: String(Object.keys(object.metadata.labels ?? {}).length),
        },
      },
    }),
  })
  const chain = admissionChain([label('a'), label('b'), { name: 'none' }])
  const object = await chain.mutate(attributesOf('', 'pods', pod()))
  t.same(object?.metadata.labels, { a: '0', b: '1' })
})

void t.test('pods tolerate not-ready and unreachable nodes for five minutes by default', async (t) => {
  const { mutate } = defaultTolerationSeconds()
  const tolerations = async (given: readonly object[]) => {
    const object = pod({ tolerations: given })
    const changed = await mutate?.(attributesOf('', 'pods', object), object)
    return (trusted<Pod | undefined>(changed)?.spec?.tolerations ?? []).length
  }
  t.equal(await tolerations([]), 2)
  t.equal(
    await tolerations([{ key: 'node.kubernetes.io/not-ready', operator: 'Exists', effect: 'NoExecute' }]),
    2,
  )
  t.equal(await tolerations([{ operator: 'Exists' }]), 1)
  t.equal(await tolerations([{ key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' }]), 3)
})

void t.test('a new node gets the not-ready taint', async (t) => {
  const { mutate } = taintNodesByCondition()
  const node = { kind: 'Node', apiVersion: 'v1', metadata: { name: 'n' } }
  const tainted = await mutate?.(attributesOf('', 'nodes', node), node)
  t.same(trusted<Node | undefined>(tainted)?.spec?.taints, [
    { key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' },
  ])
  const again = await mutate?.(attributesOf('', 'nodes', tainted), tainted ?? node)
  t.equal(again, tainted)
})

void t.test('the token is mounted only at a free path, and its volume is added only if mounted', (t) => {
  const mountPath = '/var/run/secrets/kubernetes.io/serviceaccount'
  const spec = withTokenMounts(
    { containers: [{ name: 'a' }], initContainers: [{ name: 'i' }] },
    () => 'abcde',
  )
  t.equal(spec.volumes?.[0]?.name, 'kube-api-access-abcde')
  t.same(spec.initContainers?.[0]?.volumeMounts, [
    { name: 'kube-api-access-abcde', readOnly: true, mountPath },
  ])
  t.equal(
    withTokenMounts(spec, () => 'other'),
    spec,
  )
  const own = { containers: [{ name: 'a', volumeMounts: [{ name: 'mine', mountPath }] }] }
  t.equal(
    withTokenMounts(own, () => 'x'),
    own,
  )
  t.end()
})

void t.test('AlwaysPullImages forces imagePullPolicy to Always', async (t) => {
  const { mutate, validate } = alwaysPullImages()
  const given = pod({ containers: [{ name: 'c', image: 'x', imagePullPolicy: 'Never' }] })
  const changed = await mutate?.(attributesOf('', 'pods', given), given)
  t.equal(trusted<Pod | undefined>(changed)?.spec?.containers[0]?.imagePullPolicy, 'Always')
  await t.rejects(
    Promise.resolve(validate?.(attributesOf('', 'pods', given))),
    /spec\.containers\[0\]\.imagePullPolicy: Unsupported value: "Never": supported values: "Always"/,
  )
  const labelled = attributesOf('', 'pods', given, { operation: 'UPDATE', oldObject: given })
  t.equal(await mutate?.(labelled, given), given, 'an existing pod keeps its policy')
})

void t.test('DenyServiceExternalIPs allows existing external IPs and rejects new ones', async (t) => {
  const { validate } = denyServiceExternalIPs()
  const service = (...externalIPs: readonly string[]) => ({
    kind: 'Service',
    apiVersion: 'v1',
    metadata: { name: 's' },
    spec: { externalIPs },
  })
  const update = async (next: KubeObject, oldObject?: KubeObject) =>
    await validate?.(attributesOf('', 'services', next, { oldObject }))
  await t.rejects(update(service('1.1.1.1')), /Use of external IPs is denied by admission control\./)
  await t.rejects(update(service('1.1.1.1', '2.2.2.2'), service('1.1.1.1')))
  await t.resolves(update(service('1.1.1.1'), service('1.1.1.1', '2.2.2.2')))
})

void t.test('upstream plugins can be enabled and disabled by name', async (t) => {
  const parts = trusted<AdmissionParts>({
    kinds: new KindRegistry(kindCatalog),
    features: defaultFeatures,
    options: { enabled: admissionPluginNames },
  })
  const names = admissionPlugins(parts).map(({ name }) => name)
  const own = ['DeviceAccess', 'ObjectWarnings', 'ParameterAccess', 'RbacEscalation']
  t.same(names.filter((name) => !own.includes(name)).sort(), admissionPluginNames)
  const without = { ...parts, options: { disabled: ['Priority'] } }
  t.same(admissionPlugins(without).length, names.length - 4)
})

void t.test('pod creation waits briefly for the default ServiceAccount', async (t) => {
  const world = await new ServerWorld(1n).start()
  const pod = { metadata: { name: 'a' }, spec: { containers: [{ name: 'c', image: 'x' }] } }
  const create = async () => (await world.call('POST', '/api/v1/namespaces/default/pods', pod)).status
  t.equal(await create(), 403)
  const account = {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'default', namespace: 'default' },
  }
  world
    .platformOn('controller')
    .clock.setTimer(500, () =>
      world.store.put('/registry/serviceaccounts/default/default', JSON.stringify(account)),
    )
  t.equal(await create(), 201)
  await world.close()
})

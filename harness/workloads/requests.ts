/** Workloads that race requests against each other on a few objects, and need no controller. */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../lib/api/core/resource-quota.ts'
import { services } from '../../lib/api/core/service.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { withFields, withValueAt } from '../../lib/api/meta/json.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { podDisruptionBudgets } from '../../lib/api/policy/pod-disruption-budget.ts'
import type { ApiObject, DeleteCallOptions } from '../../lib/client/index.ts'
import { widgetDefinition, widgets } from '../../lib/client/model/widgets.ts'
import { hold, replicated, sampleTemplateOf } from './manifests.ts'
import { readVerbs } from './read-verbs.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, rarely, type WorkloadVerb, verb, type SimWorkload } from './workload.ts'

/** One name is a prefix of another. */
const names = ['a', 'a', 'ab', 'b']
const ages = [0, 0, 1, 3] as const
const tiers = ['front', 'back'] as const
const labelSelectors = ['tier=front', 'tier!=front', 'metadata.name=a']
const preconditions = ['none', 'uid', 'resourceVersion'] as const

/** The Service IP and node port ranges of the API layer: small enough to run out. */
export const smallRanges = {
  serviceCidr: '10.96.0.0/29',
  nodePortRange: { min: 30_000, max: 30_003 },
} as const

function preconditionOf(
  known: ApiObject | undefined,
  field: (typeof preconditions)[number],
): DeleteCallOptions['preconditions'] {
  return field === 'none' || !known ? {} : { [field]: known.metadata[field] }
}

/** The verbs that work alike for every kind. */
function metadataVerbs<T extends ApiObject>(typed: Kind<T>): Readonly<Record<string, WorkloadVerb>> {
  const kind = anyKind(typed)
  const common = { name: names, age: ages, precondition: preconditions, dryRun: rarely }
  return {
    update: verb({ ...common, tier: tiers }, async (user, { name, age, precondition, dryRun, tier }) => {
      const known = user.recall(kind, name, age)
      if (!known) return
      const metadata = withFields<KubeObject['metadata']>(known.metadata, {
        labels: { ...known.metadata.labels, tier },
        annotations: { serial: user.serial },
        uid: precondition === 'none' ? undefined : known.metadata.uid,
        resourceVersion: precondition === 'resourceVersion' ? known.metadata.resourceVersion : undefined,
      })
      await user.of(kind).update({ ...known, metadata }, { dryRun })
    }),
    patch: verb(
      {
        ...common,
        type: kind.schema ? (['merge'] as const) : (['merge', 'strategic'] as const),
        change: ['label', 'label', 'hold', 'release', 'nothing'],
        tier: tiers,
      },
      (user, { name, age, precondition, dryRun, type, change, tier }) => {
        const changes = {
          label: { labels: { tier } },
          hold: { finalizers: [hold] },
          release: { finalizers: null },
        }
        const changed = change !== 'nothing' && { ...changes[change], annotations: { serial: user.serial } }
        const metadata = { ...preconditionOf(user.recall(kind, name, age), precondition), ...changed }
        return user.of(kind).patch(name, { metadata }, { type, dryRun })
      },
    ),
    delete: verb(
      { ...common, policy: ['', '', 'Background', 'Foreground', 'Orphan'], graceSeconds: [-1, 0, 5] },
      (user, { name, age, precondition, dryRun, policy, graceSeconds }) =>
        user.delete(kind, name, {
          preconditions: preconditionOf(user.recall(kind, name, age), precondition),
          propagationPolicy: policy || undefined,
          gracePeriodSeconds: graceSeconds < 0 ? undefined : graceSeconds,
          dryRun,
        }),
    ),
  }
}

const createConfigMap = verb(
  { name: [...names, 'c', ''], tier: tiers, isHeld: rarely, dryRun: rarely, isNeighbour: rarely },
  (user, { name, tier, isHeld, dryRun, isNeighbour }) =>
    // The name of the neighbouring namespace begins with the name of this one.
    (isNeighbour ? user.in(`${user.namespace}-2`) : user).create(
      configMaps,
      name,
      { metadata: { labels: { tier }, finalizers: isHeld ? [hold] : undefined }, data: { count: '0' } },
      { dryRun },
    ),
)

export const objectsWorkload: SimWorkload = {
  name: 'objects',
  controllers: [],
  setUp: (user) => user.ensure(namespaces, `${user.namespace}-2`),
  verbs: {
    create: createConfigMap,
    ...metadataVerbs(configMaps),
    ...readVerbs(configMaps, names, labelSelectors),
    increment: verb({ name: names }, (user, { name }) => {
      const count = user.recall(configMaps, name)?.data?.['count'] ?? '0'
      const patch = [
        { op: 'test', path: '/data/count', value: count },
        { op: 'replace', path: '/data/count', value: String(Number(count) + 1) },
        { op: 'add', path: `/data/by-${user.serial}`, value: '' },
      ]
      return user.of(configMaps).patch(name, patch, { type: 'json' })
    }),
    apply: verb(
      {
        name: names,
        fieldManager: ['one', 'two'],
        key: ['x', 'y', 'x', 'y', 'not valid'],
        force: eitherBoolean,
        dryRun: rarely,
      },
      (user, { name, key, ...options }) => {
        const intent = {
          apiVersion: 'v1',
          kind: 'ConfigMap',
          metadata: { name },
          data: { [key]: user.serial },
        }
        return user.of(configMaps).patch(name, intent, { type: 'apply', ...options })
      },
    ),
    'delete-all': verb({ tier: tiers, dryRun: rarely }, (user, { tier, dryRun }) =>
      user.of(configMaps).deleteCollection({ labelSelector: `tier=${tier}`, dryRun }),
    ),
  },
}

/**
 * Writes both spec and status. The object's endpoint must ignore the status, and the status endpoint must
 * ignore the spec.
 */
function writeVerb(kind: Kind): WorkloadVerb {
  return verb(
    { name: names, age: ages, endpoint: ['object', 'status'], replicas: [1, 2, 3, -1] },
    async (user, { name, age, endpoint, replicas }) => {
      const known = user.recall(kind, name, age)
      if (!known) return
      const next = withValueAt({ ...known, status: { replicas } }, ['spec', 'replicas'], replicas)
      await user.of(kind)[endpoint === 'status' ? 'updateStatus' : 'update'](next)
    },
  )
}

export const customResourcesWorkload: SimWorkload = {
  name: 'custom-resources',
  controllers: [],
  setUp: (user) =>
    user.ensure(customResourceDefinitions, 'widgets.example.com', { spec: widgetDefinition.spec }),
  checkSetUp: (user) => user.api.read('/apis/example.com/v1/widgets'),
  verbs: {
    create: verb({ name: names, tier: tiers }, (user, { name, tier }) =>
      user.create(widgets, name, { metadata: { labels: { tier } }, spec: { replicas: 1, unknown: true } }),
    ),
    ...metadataVerbs(widgets),
    ...readVerbs(widgets, names, labelSelectors),
    write: writeVerb(widgets),
  },
}

export const subresourcesWorkload: SimWorkload = {
  name: 'subresources',
  controllers: [],
  verbs: {
    create: verb({ name: names }, (user, { name }) =>
      user.create(deployments, name, { spec: replicated(name, 1) }),
    ),
    ...metadataVerbs(deployments),
    write: writeVerb(anyKind(deployments)),
    scale: verb(
      { name: names, age: ages, replicas: [1, 2, 3], isConditional: eitherBoolean },
      (user, values) => {
        const { name, age, replicas, isConditional } = values
        const { resourceVersion } = (isConditional && user.recall(deployments, name, age)?.metadata) || {}
        const scale = {
          apiVersion: 'autoscaling/v1',
          kind: 'Scale',
          metadata: { name, resourceVersion },
          spec: { replicas },
        }
        return user.of(deployments).updateSubresource(name, 'scale', scale)
      },
    ),
  },
}

const serviceOptions = {
  name: [...names, 'c'],
  type: ['NodePort', 'NodePort', 'ClusterIP', 'ExternalName'],
  nodePort: [0, 0, 30_000, 30_001],
} as const

function serviceSpec(type: string, nodePort: number): object {
  const ports = [{ port: 80, nodePort: (type === 'NodePort' && nodePort) || undefined }]
  return { type, ports, externalName: type === 'ExternalName' ? 'example.com' : undefined }
}

export const allocationsWorkload: SimWorkload = {
  name: 'allocations',
  controllers: [],
  verbs: {
    create: verb(
      { ...serviceOptions, clusterIP: ['', '', '10.96.0.2', '10.96.0.3'], dryRun: rarely },
      (user, { name, type, nodePort, clusterIP, dryRun }) => {
        const spec = {
          ...serviceSpec(type, nodePort),
          clusterIP: (type !== 'ExternalName' && clusterIP) || undefined,
        }
        return user.create(services, name, { spec }, { dryRun })
      },
    ),
    change: verb(serviceOptions, (user, { name, type, nodePort }) =>
      user.patch(services, name, {
        metadata: { annotations: { serial: user.serial } },
        spec: { externalName: null, ...withFields({}, serviceSpec(type, nodePort)) },
      }),
    ),
    ...metadataVerbs(services),
  },
}

const quotaHard = { configmaps: '4' }

export const admissionWorkload: SimWorkload = {
  name: 'admission',
  controllers: [],
  setUp: async (user) => {
    await user.ensure(namespaces, `${user.namespace}-2`)
    await user.ensure(resourceQuotas, 'q', { spec: { hard: quotaHard } })
    const { metadata, status } = await user.api.resource(resourceQuotas, user.namespace).get('q')
    if (status.used) return
    const initial = { hard: quotaHard, used: { configmaps: '0' } }
    await user.patch(
      resourceQuotas,
      'q',
      { metadata: { resourceVersion: metadata.resourceVersion }, status: initial },
      'status',
    )
  },
  // Wait until each apiserver's cache has the quota, because only then does that apiserver enforce it.
  checkSetUp: (user) => user.of(resourceQuotas).get('q', { resourceVersion: '0' }),
  verbs: {
    create: createConfigMap,
    // Keeps the quota close to its limit.
    fill: verb({ room: [1, 2], count: [2, 3] }, async (user, { room, count }) => {
      const used = Number(user.recall(resourceQuotas, 'q')?.status.used?.['configmaps'])
      await user.patch(
        resourceQuotas,
        'q',
        { status: { hard: { configmaps: String(used + room) } } },
        'status',
      )
      await Promise.all(Array.from({ length: count }, () => user.create(configMaps, '')))
    }),
    delete: verb({ name: names }, (user, { name }) => user.delete(configMaps, name)),
    neighbour: verb({ step: ['delete', 'finalize', 'create'] }, async (user, { step }) => {
      const name = `${user.namespace}-2`
      const known = user.recall(namespaces, name)
      if (step === 'create') await user.create(namespaces, name)
      else if (step === 'delete') await user.delete(namespaces, name)
      else if (known?.metadata.deletionTimestamp)
        await user.of(namespaces).updateSubresource(name, 'finalize', { ...known, spec: { finalizers: [] } })
    }),
  },
}

const nodeNames = ['n1', 'n2'] as const
const bindingTargets = ['Node/n1', 'Node/n1', 'Node/n2', 'Node/n2', 'Node/', 'Pod/n1']

export const podRequestsWorkload: SimWorkload = {
  name: 'pod-requests',
  controllers: [],
  setUp: (user) =>
    user.ensure(podDisruptionBudgets, 'budget', {
      spec: { minAvailable: 1, selector: { matchLabels: { app: 'web' } } },
    }),
  verbs: {
    create: verb(
      { name: names, nodeName: ['', '', ...nodeNames], tier: tiers, isReady: eitherBoolean, isGated: rarely },
      async (user, { name, nodeName, tier, isReady, isGated }) => {
        const schedulingGates = isGated ? [{ name: 'example.com/gate' }] : undefined
        const { spec } = sampleTemplateOf('web')
        await user.ensure(pods, name, {
          metadata: { labels: { app: 'web', tier } },
          spec: { ...spec, nodeName, schedulingGates },
        })
        if (isReady) await setRunning(user, name, 'True')
      },
    ),
    ...metadataVerbs(pods),
    ...readVerbs(pods, names, [
      'spec.nodeName=n1',
      'spec.nodeName=n2',
      'spec.nodeName=',
      'status.phase!=Running',
    ]),
    bind: verb({ name: names, target: bindingTargets, age: ages }, (user, { name, target, age }) => {
      const [kind, node] = target.split('/')
      const metadata = { name, uid: user.recall(pods, name, age)?.metadata.uid }
      const binding = { apiVersion: 'v1', kind: 'Binding', metadata, target: { kind, name: node } }
      return user.of(pods).createSubresource(name, 'binding', binding)
    }),
    run: verb({ name: names, ready: ['True', 'True', 'False'] }, (user, { name, ready }) =>
      setRunning(user, name, ready),
    ),
    // The pods become ready while, or shortly before, they are evicted.
    drain: verb({ count: [1, 2], pauseMs: [0, 1, 20] }, (user, { count, pauseMs }) =>
      Promise.all(
        Array.from({ length: count }, async () => {
          const { name } = (await user.create(pods, '', { ...sampleTemplateOf('web') })).metadata
          await Promise.all([
            setRunning(user, name, 'True'),
            user.sleep(pauseMs).then(() => evict(user, name, {})),
          ])
        }),
      ),
    ),
    allow: verb({ disruptionsAllowed: [1, 0, 2], observedGeneration: [1, 1, 0] }, (user, counts) => {
      const status = { ...counts, currentHealthy: 0, desiredHealthy: 1, expectedPods: 0 }
      return user.patch(podDisruptionBudgets, 'budget', { status }, 'status')
    }),
    evict: verb(
      { name: names, age: ages, precondition: preconditions },
      (user, { name, age, precondition }) =>
        evict(user, name, preconditionOf(user.recall(pods, name, age), precondition)),
    ),
  },
}

function setRunning(user: SimUser, name: string, ready: string): Promise<unknown> {
  const status = { phase: 'Running', conditions: [{ type: 'Ready', status: ready }], message: user.serial }
  return user.of(pods).patch(name, { status }, { type: 'strategic', subresource: 'status' })
}

export function evict(
  user: SimUser,
  name: string,
  preconditions: DeleteCallOptions['preconditions'],
): Promise<unknown> {
  const eviction = {
    apiVersion: 'policy/v1',
    kind: 'Eviction',
    metadata: { name },
    deleteOptions: { preconditions },
  }
  // Give up after a second. The client would retry for minutes while the budget's status is out of date.
  const abort = new AbortController()
  const timer = user.context.platform.clock.setTimer(1000, () => abort.abort(new Abandoned()))
  return user
    .of(pods)
    .createSubresource(name, 'eviction', eviction, { signal: abort.signal })
    .finally(() => timer.cancel())
}

/** The user has stopped waiting for a response. */
export class Abandoned extends Error {}

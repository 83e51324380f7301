/** Plays every verb with every variant, and compares the fields that it sends with the API's schema. */
import t from 'tap'
import { nodes } from '../../../lib/api/core/node.ts'
import { isArray, isObject, fieldOf, withValueAt } from '../../../lib/api/meta/json.ts'
import {
  definitionByGvk,
  schemaDefinitionOf,
  structOf,
  type TypeSchema,
} from '../../../lib/api/meta/schema.ts'
import { isInvalid } from '../../../lib/api/meta/status.ts'
import { type ApiBackend, clientOfBackend, type ApiWrite } from '../../../lib/client/model/api-backend.ts'
import { emptyClient } from '../../../lib/client/model/discovery.ts'
import { ModelApi } from '../../../lib/client/model/model-api.ts'
import { ObjectLog } from '../../../lib/client/model/object-log.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { modelBackend } from '../../sim/layers/controllers/model-client.ts'
import { noRequestFaults, RequestFaults } from '../../sim/faults/request-faults.ts'
import { ModelLink } from '../../sim/run/model-link.ts'
import { Simulation } from '../../sim/run/simulation.ts'
import { type UserAction, actionsRule, simplerActions } from '../actions.ts'
import { modelWorkloads } from '../catalog.ts'
import { Users } from '../users.ts'

const kinds =
  `CronJob DaemonSet Deployment HorizontalPodAutoscaler Job Node PersistentVolume PersistentVolumeClaim Pod
  PodDisruptionBudget ReplicaSet ReplicationController ResourceQuota Service StatefulSet`.split(/\s+/)

/** By reason and type, the fields that no workload sets. `*` stands for all other fields of the type. */
const excluded: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'it only configures the process, its files or its network, and simulated containers have none': {
    PodSpec: `dnsConfig dnsPolicy enableServiceLinks hostAliases hostIPC hostPID hostUsers hostnameOverride
      imagePullSecrets setHostnameAsFQDN shareProcessNamespace`,
    Container: `args env envFrom securityContext stdin stdinOnce terminationMessagePath terminationMessagePolicy tty
      volumeDevices volumeMounts workingDir`,
    PodSecurityContext: '*',
    AppArmorProfile: 'localhostProfile',
    Lifecycle: 'stopSignal',
    Volume: '*',
    HostPathVolumeSource: 'type',
    PersistentVolumeClaimVolumeSource: 'readOnly',
    PersistentVolumeSpec: `awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker
      gcePersistentDisk glusterfs iscsi local mountOptions nfs photonPersistentDisk portworxVolume quobyte rbd
      scaleIO storageos vsphereVolume`,
    ResourceRequirements: 'claims',
  },
  'a simulated container answers every request at once': {
    Probe: 'grpc httpGet tcpSocket timeoutSeconds',
    LifecycleHandler: 'httpGet tcpSocket',
  },
  'a component sets it during the run': {
    PodSpec: 'hostname priority subdomain',
    PersistentVolumeSpec: 'csi persistentVolumeReclaimPolicy',
    PersistentVolumeClaimSpec: 'volumeName',
    NodeSpec: 'podCIDR podCIDRs',
    Taint: 'timeAdded',
  },
  'only the apiserver, the proxy or a cloud provider reads it, if anything does': {
    PodSpec: 'automountServiceAccountToken serviceAccount serviceAccountName',
    PodAffinityTerm: 'matchLabelKeys mismatchLabelKeys',
    TopologySpreadConstraint: 'matchLabelKeys',
    PodDisruptionBudgetSpec: 'unhealthyPodEvictionPolicy',
    ServiceSpec: `allocateLoadBalancerNodePorts externalIPs externalName externalTrafficPolicy healthCheckNodePort
      internalTrafficPolicy loadBalancerClass loadBalancerIP loadBalancerSourceRanges sessionAffinity
      sessionAffinityConfig`,
    ServicePort: 'nodePort',
    NodeSpec: 'configSource externalID providerID',
    ObjectReference: 'fieldPath resourceVersion',
  },
  'the invariants of Services assume that all backends have the same ports': { ContainerPort: 'name' },
  'the pods of the workloads mount file systems, so only volumes vary it': {
    PersistentVolumeClaimSpec: 'volumeMode',
  },
  'its feature gate is off': {
    PodSpec: 'schedulingGroup workloadRef',
  },
  'the model API lacks the admission, allocation, subresource, driver call or metrics that it needs': {
    PodSpec: 'ephemeralContainers overhead runtimeClassName',
    Container: 'resizePolicy',
    ServiceSpec: 'clusterIPs ipFamilies ipFamilyPolicy type',
    PersistentVolumeClaimSpec: 'dataSource dataSourceRef',
    VolumeResourceRequirements: 'limits',
    MetricSpec: '*',
    MetricTarget: '*',
    MetricIdentifier: 'selector',
  },
}

/** Each value of each parameter, and each variant, in at least one action. */
const actions = modelWorkloads
  .flatMap(({ name: workload, verbs, variants: table }) =>
    Object.entries(verbs).flatMap(([verb, { parameters }]) => {
      const groups = (table?.[verb] ?? []).map((group) => Object.keys(group))
      const length = Math.max(1, ...[...Object.values(parameters), ...groups].map((each) => each.length))
      return Array.from({ length }, (_, at) => {
        const values = Object.entries(parameters).map(([name, all]) => [name, all[at % all.length]])
        const plain = { user: 0, workload, verb, values: Object.fromEntries(values) }
        const variants = groups.map((names) => names[at % names.length]).filter(isDefined)
        return variants.length > 0 ? [plain, { ...plain, variants }] : [plain]
      }).flat()
    }),
  )
  .map((action, index): UserAction => ({ ...action, atMs: index * 20 }))

async function play() {
  const simulation = new Simulation(1n)
  const { world, outside } = simulation
  const objects = new ObjectLog(() => world.nowMs)
  const timing = { startMs: 0, endMs: 0, usualLagMs: 0, recoveryMs: 0, injections: () => [] }
  const faults = new RequestFaults(simulation, { ...timing, rates: noRequestFaults })
  const process = world.startProcess({ name: 'user', machine: world.machine('user') })
  const link = new ModelLink(simulation, faults, process, 'a1')
  const backend = modelBackend(new ModelApi(outside, objects), link, { isClosed: false })
  const writes: ApiWrite[] = []
  const refusals: string[] = []
  const write: ApiBackend['write'] = async (request) => {
    if (!kinds.includes(request.kind.kind) || request.subresource) return backend.write(request)
    // An update also sends the server's defaults.
    if (request.verb !== 'update') writes.push(request)
    // A name that is taken would hide that the object is invalid.
    const body = withValueAt(request.body, ['metadata', 'name'], 'trial')
    if (request.verb === 'create')
      await backend
        .write({ ...request, name: 'trial', body, options: { dryRun: true } })
        .catch((error: unknown) => {
          if (isInvalid(error)) refusals.push(messageOf(error))
        })
    return backend.write(request)
  }
  const clients = [
    clientOfBackend({ ...backend, write }, () => ({ author: 'user', process: 'user' }), emptyClient),
  ]
  const { signal } = new TaskGroup((error) => simulation.violate('users', messageOf(error)))
  const users = new Users({
    platform: outside,
    objects,
    clients,
    actions,
    check: () => {},
    prefix: 'team-',
    signal,
  })
  const main = async () => {
    await clients[0]?.resource(nodes).create({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'n2' } })
    await users.setUp()
    await users.act(world.nowMs)
  }
  await simulation.run(main(), {})
  return { writes, refusals, violations: simulation.violations }
}

/** For each field of each type that occurs in a spec, as `Type.field`, whether a write sets it. */
function fieldsOf(writes: readonly ApiWrite[]): ReadonlyMap<string, boolean> {
  const fields = new Map<string, boolean>()
  const visit = (value: unknown, type: TypeSchema | undefined): void => {
    if (isArray(value)) for (const item of value) visit(item, type)
    const struct = type && structOf(type)
    if (!struct || !isObject(value)) return
    for (const [name, field] of schemaDefinitionOf(struct).fields) {
      if (['apiVersion', 'kind', 'metadata', 'status'].includes(name)) continue
      const key = `${struct.split('.').at(-1)}.${name}`
      fields.set(key, fields.get(key) === true || value[name] !== undefined)
      visit(value[name], field.type)
    }
  }
  for (const { kind, body } of writes)
    visit(fieldOf(body, 'spec'), definitionByGvk(kind)?.fields.get('spec')?.type)
  return fields
}

t.test('every field of a spec is generated in a valid object, or excluded for a reason', async (t) => {
  const { writes, refusals, violations } = await play()
  t.same([...violations, ...refusals], [])
  t.same([...new Set(writes.map(({ kind }) => kind.kind))].sort(), kinds)
  const unset = [...fieldsOf(writes)].filter(([, isSet]) => !isSet).map(([key]) => key)
  const exclusions = Object.values(excluded)
    .flatMap((types) => Object.entries(types))
    .flatMap(([type, names]) => names.split(/\s+/).map((name) => `${type}.${name}`))
  const covers = (exclusion: string, key: string) => [key, key.replace(/\w+$/, '*')].includes(exclusion)
  t.same(
    unset.filter((key) => !exclusions.some((each) => covers(each, key))),
    [],
    'no field is forgotten',
  )
  t.same(
    exclusions.filter((each) => !unset.some((key) => covers(each, key))),
    [],
    'no exclusion is obsolete',
  )
})

t.test('variants are optional in a saved scenario, must be known, and shrink away', async (t) => {
  t.doesNotThrow(() => actionsRule(actions, 'actions'))
  const action = { atMs: 0, user: 0, workload: 'statefulsets', verb: 'edit', values: {} }
  t.throws(
    () => actionsRule([{ ...action, variants: ['headless'] }], 'actions'),
    /variants\[0\] must be one of/,
  )
  t.same([...simplerActions([{ ...action, variants: ['from-one'] }])].at(-1), [{ ...action, variants: [] }])
})

/**
 * Builds the Node object and its status. Pure.
 * Source: kubelet `nodestatus/setters.go`; well-known labels.
 */
import { declaredFeaturesOf } from '../../lib/api/core/declared-features.ts'
import { defaultFeatures, gitVersionOf } from '../../lib/api/features.ts'
import { setCondition } from '../../lib/api/meta/conditions.ts'
import {
  formatQuantity,
  parseQuantity,
  subtractQuantities,
  zeroQuantity,
  compareQuantities,
} from '../../lib/api/meta/quantity.ts'
import { managedAttachAnnotation } from '../../lib/api/storage/csi-volumes.ts'
import type { ContainerImage, Node, NodeCondition } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { NodePressure } from '../eviction/thresholds.ts'
import type { ImageSummary } from '../images/image-service.ts'
import type { KubeletConfig } from '../kubelet-config.ts'
import type { MachineFacts } from '../host/node-host.ts'
import { hasFeature, type RuntimeInfo } from '../runtime/oci-runtime.ts'
import { hugePageCapacity, isHugePageResource } from '../pods/huge-pages.ts'

export type ResourceMap = Readonly<Record<string, string>>

/** Device plugin resources. `capacity` counts all devices and `allocatable` the healthy ones. */
export interface DeviceCounts {
  readonly capacity: ResourceMap
  readonly allocatable: ResourceMap
}

const imagesShownMax = 50

export function nodeCapacityOf(config: KubeletConfig, facts: MachineFacts): ResourceMap {
  return {
    cpu: formatQuantity(parseQuantity(`${facts.cpuMillis}m`)),
    memory: `${Math.floor(facts.memoryBytes / 1024)}Ki`,
    'ephemeral-storage': `${Math.floor(facts.ephemeralStorageBytes / 1024)}Ki`,
    pods: String(config.maxPods ?? 110),
    ...hugePageCapacity(facts.hugePages),
    ...config.capacity,
  }
}

/** The capacity, with the huge pages subtracted from memory. */
export function allocatableOf(capacity: ResourceMap): ResourceMap {
  const hugePages = Object.entries(capacity)
    .filter(([name, text]) => isHugePageResource(name) && text !== '0')
    .map(([, text]) => parseQuantity(text))
  if (hugePages.length === 0) return capacity
  const left = hugePages.reduce(subtractQuantities, parseQuantity(capacity['memory'] ?? '0'))
  return {
    ...capacity,
    memory: formatQuantity(compareQuantities(left, zeroQuantity) < 0 ? zeroQuantity : left),
  }
}

/** A resource outside the kubernetes.io domain, such as `example.com/dongle`. */
export function isExtendedResource(name: string): boolean {
  return name.includes('/') && !name.split('/')[0]?.endsWith('kubernetes.io')
}

/** Extended resources that were patched into the Node's capacity. They are fully allocatable. */
function extendedOf(node: Node): ResourceMap {
  const capacity = Object.entries(node.status?.capacity ?? {})
  return Object.fromEntries(
    capacity.filter(([name]) => isExtendedResource(name)).map(([name, amount]) => [name, String(amount)]),
  )
}

/** The well-known labels plus `--node-labels`. */
export function nodeLabelsOf(config: KubeletConfig, facts: MachineFacts): ResourceMap {
  return {
    'beta.kubernetes.io/arch': facts.architecture,
    'beta.kubernetes.io/os': facts.operatingSystem,
    'kubernetes.io/arch': facts.architecture,
    'kubernetes.io/hostname': config.nodeName,
    'kubernetes.io/os': facts.operatingSystem,
    ...config.nodeLabels,
  }
}

export interface NodeObservation {
  readonly config: KubeletConfig
  readonly facts: MachineFacts
  readonly pressures: ReadonlySet<NodePressure>
  readonly runtime: RuntimeInfo
  readonly images: readonly ImageSummary[]
  readonly devices?: DeviceCounts | undefined
  /** Why pods cannot run here, or undefined. */
  readonly problem: string | undefined
  /** The port of the kubelet's server, 0 without one. */
  readonly port: number
  /** Unique volume names, as in `status.volumesInUse`. */
  readonly volumesInUse?: readonly string[] | undefined
  readonly nowMs: number
}

/** The object for a node that does not exist yet. */
export function newNode(observation: NodeObservation): Node {
  const { config, facts } = observation
  const taints = config.registerWithTaints
  const bare: Node = {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: {
      name: config.nodeName,
      labels: nodeLabelsOf(config, facts),
      annotations: { [managedAttachAnnotation]: 'true' },
    },
    spec: {
      ...(config.podCidr === ''
        ? {}
        : { podCIDR: config.podCidr.replace(/,.*$/, ''), podCIDRs: config.podCidr.split(',') }),
      ...(taints === undefined ? {} : { taints }),
    },
  }
  return withNodeStatus(bare, observation)
}

/** Returns the Node with an updated status and heartbeat times. */
export function withNodeStatus(node: Node, observation: NodeObservation): Node {
  const { config, facts, runtime, devices } = observation
  const capacity = { ...extendedOf(node), ...nodeCapacityOf(config, facts), ...devices?.capacity }
  const version = gitVersionOf((config.features ?? defaultFeatures).version)
  return {
    ...node,
    status: {
      ...node.status,
      capacity,
      allocatable: { ...allocatableOf(capacity), ...devices?.allocatable },
      conditions: nodeConditions(node.status?.conditions ?? [], observation),
      addresses: [
        { type: 'InternalIP', address: config.address },
        ...(config.otherAddress === undefined ? [] : [{ type: 'InternalIP', address: config.otherAddress }]),
        { type: 'Hostname', address: config.nodeName },
      ],
      daemonEndpoints: { kubeletEndpoint: { Port: observation.port } },
      nodeInfo: {
        architecture: facts.architecture,
        operatingSystem: facts.operatingSystem,
        kernelVersion: facts.kernelVersion,
        osImage: facts.osImage,
        machineID: facts.machineId,
        bootID: facts.bootId,
        systemUUID: facts.systemUuid,
        containerRuntimeVersion: runtime.version,
        kubeletVersion: version,
        kubeProxyVersion: '',
      },
      runtimeHandlers: runtime.handlers.map((name) => ({
        name,
        features: {
          recursiveReadOnlyMounts: hasFeature(runtime, 'recursiveReadOnlyMounts'),
          userNamespaces: hasFeature(runtime, 'userNamespaces'),
        },
      })),
      features: { supplementalGroupsPolicy: hasFeature(runtime, 'supplementalGroupsPolicy') },
      declaredFeatures: declaredFeaturesOf(config.features ?? defaultFeatures),
      images: imagesOf(observation.images),
      volumesInUse: observation.volumesInUse?.length ? observation.volumesInUse : undefined,
    },
  }
}

function imagesOf(images: readonly ImageSummary[]): readonly ContainerImage[] {
  return [...images]
    .sort((a, b) => b.sizeBytes - a.sizeBytes)
    .slice(0, imagesShownMax)
    .map((image) => ({ names: [...image.digests, ...image.names], sizeBytes: image.sizeBytes }))
}

function nodeConditions(
  previous: readonly NodeCondition[],
  observation: NodeObservation,
): readonly NodeCondition[] {
  const { pressures, problem, runtime, nowMs } = observation
  const ready = runtime.isReal
    ? 'kubelet is posting ready status'
    : 'kubelet is posting ready status; containers are simulated on this node, no process runs'
  const pressure = (what: NodePressure, isLow = pressures.has(what)): NodeCondition => ({
    type: `${what}Pressure`,
    status: isLow ? 'True' : 'False',
    reason: isLow
      ? `KubeletHas${what}Pressure`
      : what === 'PID'
        ? 'KubeletHasSufficientPID'
        : what === 'Disk'
          ? 'KubeletHasNoDiskPressure'
          : 'KubeletHasSufficientMemory',
    message: isLow
      ? `kubelet has ${what === 'Disk' ? 'disk pressure' : `insufficient ${what} available`}`
      : `kubelet has ${what === 'Disk' ? 'no disk pressure' : `sufficient ${what} available`}`,
  })
  const next: readonly NodeCondition[] = [
    pressure('Memory'),
    pressure('Disk'),
    pressure('PID'),
    problem === undefined
      ? { type: 'Ready', status: 'True', reason: 'KubeletReady', message: ready }
      : { type: 'Ready', status: 'False', reason: 'KubeletNotReady', message: problem },
  ]
  const now = formatTime(nowMs)
  let conditions = previous
  for (const condition of next)
    conditions = setCondition(conditions, { ...condition, lastHeartbeatTime: now }, now)
  return conditions
}

/** The status without heartbeat times, for deciding whether an update is needed. */
export function comparableStatus(node: Node): unknown {
  const conditions = node.status?.conditions?.map((condition) => ({
    ...condition,
    lastHeartbeatTime: undefined,
  }))
  return { ...node.status, conditions }
}

/** The settings of a KubeSchedulerConfiguration, with kube-scheduler's defaults. */
import type { Pod } from '../../lib/api/persisted.ts'
import type { NodeAffinity, TopologySpreadConstraint } from '../../lib/api/types.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import type { ExtensionPoint } from '../framework/extension-points.ts'

export interface SchedulerSettings {
  /** At least one, with unique names. */
  readonly profiles: readonly Profile[]
  readonly extenders: readonly ExtenderSettings[]
  readonly backoff?: { readonly initialBackoffMs: number; readonly maxBackoffMs: number }
}

/** The configuration for one `spec.schedulerName`. */
export interface Profile {
  readonly schedulerName: string
  /** Filtering stops once this percentage of nodes is feasible. 0 adapts it to the cluster's size. */
  readonly percentageOfNodesToScore: number
  readonly plugins: PluginSelection
  readonly args: PluginArguments
}

export interface EnabledPlugin {
  readonly name: string
  /** The multiplier of its score. */
  readonly weight: number
}

/** The plugins of each extension point, in the order in which they run. */
export type PluginSelection = ReadonlyMap<ExtensionPoint, readonly EnabledPlugin[]>

export interface WeightedResource {
  readonly name: string
  readonly weight: number
}

/** A point of the piecewise linear function from utilization (0 to 100) to score (0 to 10). */
export interface ShapePoint {
  readonly utilization: number
  readonly score: number
}

export type ScoringStrategy =
  | { readonly type: 'LeastAllocated' | 'MostAllocated' }
  | { readonly type: 'RequestedToCapacityRatio'; readonly shape: readonly ShapePoint[] }

/** A profile's `pluginConfig`, by plugin. */
export interface PluginArguments {
  readonly DefaultPreemption: {
    readonly minCandidateNodesPercentage: number
    readonly minCandidateNodesAbsolute: number
  }
  readonly InterPodAffinity: {
    readonly hardPodAffinityWeight: number
    readonly ignorePreferredTermsOfExistingPods: boolean
  }
  readonly NodeAffinity: { readonly addedAffinity: NodeAffinity }
  readonly NodeResourcesBalancedAllocation: { readonly resources: readonly WeightedResource[] }
  readonly NodeResourcesFit: {
    readonly ignoredResources: readonly string[]
    readonly ignoredResourceGroups: readonly string[]
    readonly strategy: ScoringStrategy
    readonly resources: readonly WeightedResource[]
  }
  readonly PodTopologySpread: { readonly defaultConstraints: 'System' | readonly TopologySpreadConstraint[] }
  readonly VolumeBinding: { readonly bindTimeoutSeconds: number }
}

/** An HTTP server that takes part in scheduling. A verb that is undefined is not called. */
export interface ExtenderSettings {
  /** Without a trailing slash. */
  readonly urlPrefix: string
  readonly filterVerb: string | undefined
  readonly prioritizeVerb: string | undefined
  readonly preemptVerb: string | undefined
  readonly bindVerb: string | undefined
  readonly weight: number
  readonly tls: Partial<TlsIdentity> | undefined
  readonly timeoutMs: number
  /** If true, requests carry node names instead of whole objects. */
  readonly isNodeCacheCapable: boolean
  /** If non-empty, the extender is called only for pods that use one of these. */
  readonly managedResources: readonly { readonly name: string; readonly isIgnoredByScheduler: boolean }[]
  /** If true, scheduling continues when the extender fails. */
  readonly isIgnorable: boolean
}

export const defaultSchedulerName = 'default-scheduler'

/** The name of the pod's profile. */
export function schedulerNameOf(pod: Pod): string {
  return pod.spec.schedulerName
}

const cpuAndMemory: readonly WeightedResource[] = [
  { name: 'cpu', weight: 1 },
  { name: 'memory', weight: 1 },
]

export const defaultArguments: PluginArguments = {
  DefaultPreemption: { minCandidateNodesPercentage: 10, minCandidateNodesAbsolute: 100 },
  InterPodAffinity: { hardPodAffinityWeight: 1, ignorePreferredTermsOfExistingPods: false },
  NodeAffinity: { addedAffinity: {} },
  NodeResourcesBalancedAllocation: { resources: cpuAndMemory },
  NodeResourcesFit: {
    ignoredResources: [],
    ignoredResourceGroups: [],
    strategy: { type: 'LeastAllocated' },
    resources: cpuAndMemory,
  },
  PodTopologySpread: { defaultConstraints: 'System' },
  VolumeBinding: { bindTimeoutSeconds: 600 },
}

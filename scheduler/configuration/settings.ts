/** What a KubeSchedulerConfiguration can set, with kube-scheduler's defaults. */
import type { Pod } from '../../api/persisted.ts'
import type { NodeAffinity, TopologySpreadConstraint } from '../../api/types.ts'
import type { TlsIdentity } from '../../platform/network.ts'
import type { ExtensionPoint } from '../framework/extension-points.ts'

export interface SchedulerSettings {
  /** At least one; their names differ. */
  readonly profiles: readonly Profile[]
  readonly extenders: readonly ExtenderSettings[]
  readonly backoff?: { readonly initialBackoffMs: number; readonly maxBackoffMs: number }
}

/** How the pods with one `spec.schedulerName` are placed. */
export interface Profile {
  readonly schedulerName: string
  /**
   * The search ends when this share of all nodes has been found to fit. 0: it depends on the cluster's size.
   */
  readonly percentageOfNodesToScore: number
  readonly plugins: PluginSelection
  readonly args: PluginArguments
}

export interface EnabledPlugin {
  readonly name: string
  /** The factor of its score. */
  readonly weight: number
}

/** The plugins of each extension point, in the order in which they run. */
export type PluginSelection = ReadonlyMap<ExtensionPoint, readonly EnabledPlugin[]>

export interface WeightedResource {
  readonly name: string
  readonly weight: number
}

/** A corner of the line that maps utilization (0 to 100) to a score (0 to 10). */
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
  /** Without a slash at its end. */
  readonly urlPrefix: string
  readonly filterVerb: string | undefined
  readonly prioritizeVerb: string | undefined
  readonly preemptVerb: string | undefined
  readonly bindVerb: string | undefined
  readonly weight: number
  readonly tls: Partial<TlsIdentity> | undefined
  readonly timeoutMs: number
  /** It is sent the names of nodes instead of whole objects. */
  readonly isNodeCacheCapable: boolean
  /** It is asked only about pods that use one of these; about all pods when there are none. */
  readonly managedResources: readonly { readonly name: string; readonly isIgnoredByScheduler: boolean }[]
  /** Scheduling goes on without it when it fails. */
  readonly isIgnorable: boolean
}

export const defaultSchedulerName = 'default-scheduler'

/** The name of the profile that the pod asks for. */
export function schedulerNameOf(pod: Pod): string {
  return pod.spec?.schedulerName ?? defaultSchedulerName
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

/** The scheduler services available to plugins. Passed to each plugin factory when the framework is built. */
import type { Features } from '../../lib/api/features.ts'
import type { Pod, PodDisruptionBudget } from '../../lib/api/persisted.ts'
import type { Selector } from '../../lib/api/meta/selector.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Random } from '../../lib/platform/random.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { SchedulingSnapshot } from '../cache/snapshot.ts'
import type { PluginArguments } from '../configuration/settings.ts'
import type { ClaimWriter } from '../devices/claim-writes.ts'
import type { DeviceView } from '../devices/device-view.ts'
import type { Extenders } from '../extenders/extenders.ts'
import type { Nominator } from '../queue/nominator.ts'
import type { SchedulerApi } from '../scheduler-api.ts'
import type { StorageView } from '../storage-view.ts'
import type { ExtensionPoint, Plugin } from './extension-points.ts'
import type { FilterRunner } from './framework.ts'

/** Informer-backed access to API objects other than pods and nodes. */
export interface Listers {
  disruptionBudgets(): readonly PodDisruptionBudget[]
  /** The combined selector of the pod's Services and controller. Matches nothing if it has neither. */
  defaultSelector(pod: PodInfo): Selector
  namespaceLabels(namespace: string): Readonly<Record<string, string>> | undefined
  readonly storage: StorageView
  /** Undefined if dynamic resource allocation is off. */
  readonly devices?: { readonly view: DeviceView; readonly writer: ClaimWriter } | undefined
}

export interface Handle {
  /** The arguments from the plugin's profile. */
  readonly args: PluginArguments
  readonly features: Features
  readonly extenders: Extenders
  /** The current cycle's snapshot. */
  snapshot(): SchedulingSnapshot
  /** The latest cached version of the pod, if its uid is unchanged. */
  podNow(pod: PodInfo): Pod | undefined
  /** Whether the pod is bound or assumed. When that ends, an `assignedPod` event follows. */
  isOnNode(pod: PodInfo): boolean
  readonly filters: FilterRunner
  readonly nominator: Nominator
  readonly listers: Listers
  readonly api: SchedulerApi
  /** Moves a pending pod to the active queue. */
  activate(uid: string): void
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly tasks: TaskGroup
}

/** An entry in the plugin registry. */
export interface CatalogEntry {
  readonly name: string
  readonly create: (handle: Handle) => Plugin
  /** Where a profile can enable it. */
  readonly points: readonly ExtensionPoint[]
  /** The score weight, unless a profile overrides it. Default 1. */
  readonly weight?: number
}

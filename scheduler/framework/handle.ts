/** What a plugin may use beyond its arguments. Handed to its factory once, when the framework is built. */
import type { Pod, PodDisruptionBudget } from '../../api/persisted.ts'
import type { Selector } from '../../api/meta/selector.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import type { Random } from '../../platform/random.ts'
import type { TaskGroup } from '../../platform/tasks.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { Snapshot } from '../cache/snapshot.ts'
import type { PluginArguments } from '../configuration/settings.ts'
import type { Extenders } from '../extenders/extenders.ts'
import type { Nominator } from '../queue/nominator.ts'
import type { SchedulerApi } from '../scheduler-api.ts'
import type { StorageView } from '../storage-view.ts'
import type { ExtensionPoint, Plugin } from './extension-points.ts'
import type { FilterRunner } from './framework.ts'

/** The API objects, besides pods and nodes, that plugins look at. Read from informers. */
export interface Listers {
  disruptionBudgets(): readonly PodDisruptionBudget[]
  /**
   * What the Services and the owning controller of a pod select together; matches nothing when there are
   * none.
   */
  defaultSelector(pod: PodInfo): Selector
  namespaceLabels(namespace: string): Readonly<Record<string, string>> | undefined
  readonly storage: StorageView
}

export interface Handle {
  /** Of the profile that the plugin belongs to. */
  readonly args: PluginArguments
  readonly extenders: Extenders
  /** The snapshot of the cycle at hand. */
  snapshot(): Snapshot
  /** The pod as the informer has it now, if it still is the same one. */
  podNow(pod: PodInfo): Pod | undefined
  readonly filters: FilterRunner
  readonly nominator: Nominator
  readonly listers: Listers
  readonly api: SchedulerApi
  /** Tries a waiting pod at once. */
  activate(uid: string): void
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly tasks: TaskGroup
}

/** One line of the plugin catalogue. */
export interface CatalogEntry {
  readonly name: string
  readonly create: (handle: Handle) => Plugin
  /** Where a profile can enable it. */
  readonly points: readonly ExtensionPoint[]
  /** How much its score counts, unless a profile says otherwise. Default 1. */
  readonly weight?: number
}

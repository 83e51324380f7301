/**
 * The scheduler component. The Lease holder runs a `SchedulerCore`. Each term fills new caches, so that
 * they include every binding of the term before.
 */
import type { Features } from '../api/features.ts'
import {
  type ApiClient,
  type LeaderElectionSettings,
  runLeaderElection,
  soleTerm,
  type LeaderTerm,
} from '../client/index.ts'
import type { Component } from '../platform/platform.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { type ClusterView, watchCluster } from './cluster-view.ts'
import { defaultSettings } from './configuration/plugin-selection.ts'
import type { SchedulerSettings } from './configuration/settings.ts'
import { PodEvents } from './pod-events.ts'
import { createSchedulerApi } from './scheduler-api.ts'
import type { SchedulerPlatform } from './scheduler-core.ts'

export interface SchedulerConfig {
  /** The Lease holder identity, unique among replicas. */
  readonly identity: string
  readonly client: ApiClient
  /** Default: `defaultFeatures`. */
  readonly features?: Features | undefined
  /** Pods that name none of its profiles are left alone. Default: `defaultSettings()`. */
  readonly settings?: SchedulerSettings
  /** Default: enabled, by the Lease `kube-system/kube-scheduler`, 15 s / 10 s / 2 s. */
  readonly leaderElection?: LeaderElectionSettings & {
    readonly isEnabled?: boolean
    readonly leaseName?: string | undefined
    readonly leaseNamespace?: string | undefined
  }
}

export interface Scheduler extends Component {
  isLeading(): boolean
  /** Why it cannot schedule although it runs, if it cannot. */
  stall(): string | undefined
}

/** Starts leader election. If the API server is unreachable, it keeps retrying. */
export async function startScheduler(
  platform: SchedulerPlatform,
  config: SchedulerConfig,
): Promise<Scheduler> {
  const { client, identity, settings = defaultSettings() } = config
  const {
    isEnabled = true,
    leaseName = 'kube-scheduler',
    leaseNamespace,
    ...timings
  } = config.leaderElection ?? {}
  const tasks = new TaskGroup((error) => platform.fatal(error))
  let view: ClusterView | undefined
  const lead = async (term: LeaderTerm): Promise<void> => {
    const { signal } = term
    const fenced = term.fenced(client)
    const watches = new TaskGroup((error) => platform.fatal(error))
    const events = new PodEvents(platform, fenced, settings)
    const api = createSchedulerApi(fenced, (pod, event) => events.record(pod, event))
    view = watchCluster(fenced, watches, { platform, api, settings, features: config.features })
    try {
      await view.takeOver(signal)
      await view.withCore(signal, (core) => {
        term.started()
        platform.log.info('scheduling', { identity, nodes: core.cache.nodesTotal, ...core.queue.lengths })
        return core.run(signal).finally(() => events.close())
      })
    } finally {
      view = undefined
      await Promise.all([events.close(), watches.close()])
    }
  }
  // An extender that binds pods does so with its own client, which is not fenced.
  const hasOutsideWriter = settings.extenders.some(({ bindVerb }) => bindVerb !== undefined)
  const election = isEnabled
    ? runLeaderElection(platform, {
        client,
        leaseName,
        namespace: leaseNamespace,
        identity,
        settings: hasOutsideWriter ? { ...timings, takesOverEarly: false } : timings,
        obstacle: () => view?.stall(),
        onStartedLeading: lead,
      })
    : undefined
  if (election === undefined) tasks.run('schedule', (signal) => lead(soleTerm(signal)))
  return {
    isLeading: () => election?.isLeading() ?? !tasks.isClosed,
    stall: () => election?.stall() ?? view?.stall(),
    async close() {
      await election?.close()
      await tasks.close()
    },
  }
}

/**
 * The scheduler component. Every replica keeps its informers running, and only the Lease holder runs a
 * `SchedulerCore`.
 */
import type { Features } from '../api/features.ts'
import { type ApiClient, type LeaderElectionTimings, runLeaderElection } from '../client/index.ts'
import type { Component } from '../platform/platform.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { watchCluster } from './cluster-view.ts'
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
  readonly leaderElection?: Partial<LeaderElectionTimings> & {
    readonly isEnabled?: boolean
    readonly leaseName?: string | undefined
    readonly leaseNamespace?: string | undefined
  }
}

export interface Scheduler extends Component {
  isLeading(): boolean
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
  // One per term, so that a former leader does not keep writing its queued events.
  let events: PodEvents | undefined
  const api = createSchedulerApi(client, (pod, event) => events?.record(pod, event))
  const view = watchCluster(client, tasks, { platform, api, settings, features: config.features })
  const lead = async (signal: AbortSignal): Promise<void> => {
    await view.takeOver(signal)
    await view.withCore(signal, (core) => {
      const own = new PodEvents(platform, client, settings)
      events = own
      platform.log.info('scheduling', { identity, nodes: core.cache.nodesTotal, ...core.queue.lengths })
      return core.run(signal).finally(() => own.close())
    })
  }
  const election = isEnabled
    ? runLeaderElection(platform, {
        client,
        leaseName,
        namespace: leaseNamespace,
        identity,
        timings,
        onStartedLeading: lead,
      })
    : undefined
  if (election === undefined) tasks.run('schedule', lead)
  return {
    isLeading: () => election?.isLeading() ?? !tasks.isClosed,
    async close() {
      await election?.close()
      await tasks.close()
    },
  }
}

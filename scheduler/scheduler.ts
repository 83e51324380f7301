/** The scheduler component. Each replica keeps a `SchedulerCore` up to date, and the Lease holder runs it. */
import type { Features } from '../lib/api/features.ts'
import {
  type ComponentClient,
  type LeaderElectionSettings,
  type NextTerm,
  runReplica,
} from '../lib/client/index.ts'
import type { Component } from '../lib/platform/platform.ts'
import { watchCluster } from './cluster-view.ts'
import { defaultSchedulerSettings } from './configuration/plugin-selection.ts'
import type { SchedulerSettings } from './configuration/settings.ts'
import { PodEvents } from './pod-events.ts'
import { createSchedulerApi } from './scheduler-api.ts'
import type { SchedulerPlatform } from './scheduler-core.ts'

export interface SchedulerConfig {
  /** The Lease holder identity, unique among replicas. */
  readonly identity: string
  readonly client: ComponentClient
  /** Default: `defaultFeatures`. */
  readonly features?: Features | undefined
  /** Pods that name none of its profiles are left alone. Default: `defaultSchedulerSettings()`. */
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
  /** Why the scheduler cannot schedule although it is running, or undefined if it can. */
  stall(): string | undefined
}

/** Starts leader election. If the API server is unreachable, it keeps retrying. */
export async function startScheduler(
  platform: SchedulerPlatform,
  config: SchedulerConfig,
): Promise<Scheduler> {
  const { client, identity, settings = defaultSchedulerSettings() } = config
  const {
    isEnabled = true,
    leaseName = 'kube-scheduler',
    leaseNamespace,
    ...timings
  } = config.leaderElection ?? {}
  let latest: NextTerm | undefined
  const serve = async (next: NextTerm): Promise<void> => {
    latest = next
    const { signal } = next.tasks
    const fenced = next.fenced(client)
    const events = new PodEvents(platform, fenced, settings)
    const api = createSchedulerApi(fenced, (pod, event) => events.record(pod, event))
    const view = watchCluster(fenced, next, { platform, api, settings, features: config.features })
    try {
      await view.withCore(signal, async (core) => {
        const term = await next.begun()
        await view.takeOver(signal)
        await next.informers.waitForSync(signal)
        term.started()
        platform.log.info('scheduling', { identity, nodes: core.cache.nodesTotal, ...core.queue.lengths })
        await core.run(signal).finally(() => events.close())
      })
    } finally {
      if (latest === next) latest = undefined
      await events.close()
    }
  }
  const informers = () => (latest?.hasBegun ? latest.informers : undefined)
  // An extender that binds pods does so with its own client, which is not fenced.
  const hasOutsideWriter = settings.extenders.some(({ bindVerb }) => bindVerb !== undefined)
  const election = runReplica(platform, {
    client,
    leaseName,
    namespace: leaseNamespace,
    component: 'default-scheduler',
    identity,
    settings: hasOutsideWriter ? { ...timings, takesOverEarly: false } : timings,
    isAlone: !isEnabled,
    obstacle: () => informers()?.describeStall(undefined, 'broken'),
    serve,
  })
  return {
    isLeading: election.isLeading,
    stall: () => election.stall() ?? informers()?.describeStall(),
    close: election.close,
  }
}

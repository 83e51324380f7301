/**
 * The protocol between the supervisor and its viewers (the page, `skedia top`, scripts). `GET /events` sends
 * one `StreamEvent` per line. Every `atMs` is Unix time on the supervisor's clock. See
 * docs/guides/dashboard.md.
 */
import type { MeasurementEvent, EventOrigin } from '../../lib/trace/events.ts'
import type { TracedFailover as RecordedFailover } from '../../lib/trace/failovers.ts'
import type { Tone } from '../../lib/trace/wording.ts'

export type StreamEvent = StreamHello | DashboardFrame | StoryLine | ObjectChanges

/** The first line of every stream. */
export interface StreamHello {
  readonly type: 'hello'
  readonly v: 1
  readonly cluster: string
  readonly version: string
  /** The kind of store. Faults cannot be injected into an external etcd. */
  readonly store: 'skedia' | 'etcd'
  readonly runtime: 'runc' | 'fake'
  /** The number of following lines that replay history. */
  readonly backlog?: number
}

/** The whole control plane at one moment. */
export interface DashboardFrame {
  readonly type: 'frame'
  readonly atMs: number
  /** The member that a majority follows; null without a quorum. */
  readonly leader: string | null
  readonly toleratesLosing: number
  /** As in `skedia status`, errors first. */
  readonly problems?: readonly {
    readonly code: string
    readonly severity: 'error' | 'warning'
    readonly message: string
    readonly fixes: readonly { readonly command: string }[]
  }[]
  readonly toleratesLosingMachines?: number | undefined
  /** The machines are on this host, so each can be powered off. */
  readonly hasLocalMachines?: boolean
  /** Absent unless the cluster has local or joined machines. */
  readonly machines?:
    | readonly {
        readonly address: string
        readonly role: string
        readonly node: string
        readonly state: string
        readonly processes?: readonly string[]
      }[]
    | undefined
  readonly members: readonly DisplayedMember[]
  /** Raft messages sent since the previous frame. */
  readonly messages: readonly Messages[]
  /** Every process that is not a member. */
  readonly processes: readonly Process[]
  readonly caches: readonly ApiserverCache[]
  readonly leases: readonly LeaseHolder[]
  /** True until the first lists of nodes and pods have both arrived. */
  readonly isLoadingObjects?: boolean
  readonly faults: readonly DisplayedFault[]
  readonly traffic: TrafficReport
  readonly failover: ObservedFailover | null
  /**
   * The elections that the processes have recorded, including those that happened while there was no viewer.
   */
  readonly elections?: {
    /** Changes whenever the response to `GET /trace` does. */
    readonly version: string
    /** The store's last failover. */
    readonly last?: RecordedFailover | undefined
    /** The last takeover of the scheduler's or the controller-manager's Lease. */
    readonly lastTakeover?: RecordedFailover | undefined
    /** The last failover that a command has measured. */
    readonly lastMeasured?: (MeasurementEvent & EventOrigin) | undefined
  }
  readonly verdict: LiveVerdict
}

export interface DisplayedMember {
  readonly name: string
  readonly pid: number | null
  /**
   * `leader`, `follower`, `candidate`, `pre-candidate`, or why it is unresponsive: `down`, `paused`,
   * `silent`, …
   */
  readonly role: string
  /** Null while the member is unresponsive. */
  readonly term: number | null
  /** Entries that the leader has committed and this member has not applied. */
  readonly lag: number | null
  readonly fsyncP99Ms: number | null
  /** For an unresponsive member, the last known value. */
  readonly log: LogTail | null
}

export interface LogTail {
  readonly commitIndex: number
  readonly lastIndex: number
  /** The terms of the entries up to `lastIndex`, oldest first. */
  readonly terms: readonly number[]
}

export type MessageKind = 'entries' | 'vote' | 'snapshot' | 'other'

export interface Messages {
  readonly from: string
  readonly to: string
  readonly kind: MessageKind
  readonly count: number
}

export interface Process {
  readonly name: string
  readonly kind: string
  /** For a kubelet, the name of its Node. */
  readonly node?: string | undefined
  readonly pid: number | null
  /** `ready`, `starting`, `stalled`, `cut off`, `down`, `paused`, `silent` or `restarting (…)`. */
  readonly state: string
}

export interface ApiserverCache {
  readonly apiserver: string
  /** The revision of its Lease cache, or null if the apiserver is unresponsive. */
  readonly revision: number | null
  /**
   * 0 if the cache had the store's newest Lease at the last poll. Otherwise, the time since the cache was
   * last up to date.
   */
  readonly staleMs: number
}

export interface LeaseHolder {
  readonly name: string
  readonly holder: string | null
  readonly renewedAtMs: number
  readonly durationMs: number
}

/** An injected fault that is still active. */
export type DisplayedFault =
  | {
      readonly kind: 'killed' | 'paused' | 'isolated' | 'slow-disk' | 'slow-links' | 'wrong-clock'
      readonly target: string
    }
  | { readonly kind: 'link-cut'; readonly target: string; readonly peer: string }
  /** The target is a machine or node. Each of its processes is also listed as `killed`. */
  | { readonly kind: 'no-power'; readonly target: string; readonly processes: readonly string[] }

export interface TrafficReport {
  readonly isOn: boolean
  readonly acknowledged: number
  /** Acknowledged writes that a later read did not find. */
  readonly lost: number
  readonly duplicated: number
  /** How long writes have been in flight without any acknowledgement. */
  readonly stalledMs: number
  /** Writes completed since the previous frame. */
  readonly writes: readonly WriteSample[]
}

export interface WriteSample {
  /** When it was sent. */
  readonly atMs: number
  readonly latencyMs: number
  readonly ok: boolean
}

/** A leader change as observed by a writing client. */
export interface ObservedFailover {
  readonly atMs: number
  readonly from: string
  readonly to: string
  readonly durationMs: number
  readonly delayed: number
  readonly lost: number
}

export interface LiveVerdict {
  /** The number of operations verified as linearizable. */
  readonly checked: number
  /** The number of operations for which the checker ran out of budget. */
  readonly undecided: number
  /** Describes the first history that is not linearizable. */
  readonly violation: string | null
}

export type { Tone }

export interface StoryLine {
  readonly type: 'story'
  readonly atMs: number
  readonly tone: Tone
  readonly text: string
}

export interface ObjectChanges {
  readonly type: 'objects'
  readonly put: readonly ObjectRow[]
  /** The UIDs of deleted objects. */
  readonly removed: readonly string[]
}

/** A node, workload or pod, reduced to what a list shows. */
export interface ObjectRow {
  readonly uid: string
  readonly kind: string
  /** Empty for nodes. */
  readonly namespace: string
  readonly name: string
  /** As kubectl prints it: `Running`, `NotReady`, `2/3 ready`. */
  readonly status: string
  readonly tone: Tone
  /** The reason, if the object is unhealthy. */
  readonly why?: string | undefined
  /** Set for pods only. */
  readonly node?: string | undefined
  readonly restarts?: number
}

/** The response to `GET /details`. */
export interface Details {
  readonly events: readonly { readonly tone: Tone; readonly reason: string; readonly message: string }[]
  readonly logs: readonly { readonly name: string; readonly text: string }[]
}

export const processActions = [
  'kill',
  'start',
  'restart',
  'pause',
  'resume',
  'isolate',
  'rejoin',
  'power-off',
] as const
export const memberActions = ['slow-disk', 'heal-disk'] as const
export const linkActions = ['cut-link', 'heal-link'] as const
export const clusterActions = ['heal-all', 'traffic-on', 'traffic-off'] as const

export type TargetAction = (typeof processActions)[number] | (typeof memberActions)[number]

/** The body of `POST /command`. */
export type DashboardCommand = FaultCommand | { readonly action: 'traffic-on' | 'traffic-off' }

export type FaultCommand =
  | { readonly action: TargetAction; readonly target: string }
  | { readonly action: (typeof linkActions)[number]; readonly target: string; readonly peer: string }
  | { readonly action: 'cut-links'; readonly links: readonly (readonly string[])[] }
  | { readonly action: 'heal-all' }

/**
 * What the supervisor and its viewers (the page, `skedia top`, scripts) say to each other. `GET /events`
 * sends one `StreamEvent` per line. Every `atMs` is Unix time on the supervisor's clock. docs/dashboard.md is
 * the contract.
 */

export type StreamEvent = Hello | Frame | StoryLine | ObjectChanges

/** The first line of every stream. */
export interface Hello {
  readonly type: 'hello'
  readonly v: 1
  readonly cluster: string
  readonly version: string
  /** The members of an etcd can be watched but not broken. */
  readonly store: 'skedia' | 'etcd'
  readonly runtime: 'runc' | 'fake'
  /** So many of the lines that follow tell the past. */
  readonly backlog?: number
}

/** The whole control plane at one moment. */
export interface Frame {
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
  readonly members: readonly Member[]
  /** What the members have sent since the frame before. */
  readonly messages: readonly Messages[]
  /** Every process that is not a member. */
  readonly processes: readonly Process[]
  readonly caches: readonly ApiserverCache[]
  readonly leases: readonly LeaseHolder[]
  readonly faults: readonly Fault[]
  readonly traffic: TrafficReport
  readonly failover: Failover | null
  readonly verdict: Verdict
}

export interface Member {
  readonly name: string
  readonly pid: number | null
  /**
   * `leader`, `follower`, `candidate`, `pre-candidate`, or why it does not answer: `down`, `paused`,
   * `silent`, …
   */
  readonly role: string
  /** Null while it does not answer. */
  readonly term: number | null
  /** Entries that the leader has committed and this member has not applied. */
  readonly lag: number | null
  readonly fsyncP99Ms: number | null
  /** Of a member that does not answer, the last that was seen. */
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
  readonly pid: number | null
  /** `ready`, `starting`, `down`, `paused`, `silent` or `restarting (…)`. */
  readonly state: string
}

export interface ApiserverCache {
  readonly apiserver: string
  /** The revision that its cache of Leases has reached; null when it does not answer. */
  readonly revision: number | null
  /** 0 when the cache held the store's newest Lease at the last look; else the time since it last did. */
  readonly staleMs: number
}

export interface LeaseHolder {
  readonly name: string
  readonly holder: string | null
  readonly renewedAtMs: number
  readonly durationMs: number
}

/** Something that was broken on purpose and is not mended yet. */
export type Fault =
  | {
      readonly kind: 'killed' | 'paused' | 'isolated' | 'slow-disk' | 'slow-links' | 'wrong-clock'
      readonly target: string
    }
  | { readonly kind: 'link-cut'; readonly target: string; readonly peer: string }

export interface TrafficReport {
  readonly isOn: boolean
  readonly acknowledged: number
  /** Acknowledged writes that a later read did not find. */
  readonly lost: number
  readonly duplicated: number
  /** For how long writes have been under way without any acknowledgement. */
  readonly stalledMs: number
  /** The writes that have ended since the frame before. */
  readonly writes: readonly Write[]
}

export interface Write {
  /** When it was sent. */
  readonly atMs: number
  readonly latencyMs: number
  readonly ok: boolean
}

/** What a writing client saw of a change of the leader. */
export interface Failover {
  readonly atMs: number
  readonly from: string
  readonly to: string
  readonly durationMs: number
  readonly delayed: number
  readonly lost: number
}

export interface Verdict {
  /** Reads and writes that the checker has found an order for. */
  readonly checked: number
  /** Those on which it ran out of budget. */
  readonly undecided: number
  /** The first history that has no legal order, in words. */
  readonly violation: string | null
}

export type Tone = 'good' | 'warn' | 'bad' | 'plain'

export interface StoryLine {
  readonly type: 'story'
  readonly atMs: number
  readonly tone: Tone
  readonly text: string
}

export interface ObjectChanges {
  readonly type: 'objects'
  readonly put: readonly ObjectRow[]
  /** Uids. */
  readonly removed: readonly string[]
}

/** A node, workload or pod, reduced to what a list shows. */
export interface ObjectRow {
  readonly uid: string
  readonly kind: string
  /** Empty for nodes. */
  readonly namespace: string
  readonly name: string
  /** As kubectl says it: `Running`, `NotReady`, `2/3 ready`. */
  readonly status: string
  readonly tone: Tone
  /** Why it is not well. */
  readonly why?: string | undefined
  /** Of pods. */
  readonly node?: string | undefined
  readonly restarts?: number
}

/** The answer to `GET /details`. */
export interface Details {
  readonly events: readonly { readonly tone: Tone; readonly reason: string; readonly message: string }[]
  readonly logs: readonly { readonly name: string; readonly text: string }[]
}

export const processActions = ['kill', 'start', 'restart', 'pause', 'resume'] as const
export const memberActions = ['isolate', 'rejoin', 'slow-disk', 'heal-disk'] as const
export const linkActions = ['cut-link', 'heal-link'] as const
export const clusterActions = ['heal-all', 'traffic-on', 'traffic-off'] as const

export type TargetAction = (typeof processActions)[number] | (typeof memberActions)[number]

/** The body of `POST /command`. */
export type Command = FaultCommand | { readonly action: 'traffic-on' | 'traffic-off' }

export type FaultCommand =
  | { readonly action: TargetAction; readonly target: string }
  | { readonly action: (typeof linkActions)[number]; readonly target: string; readonly peer: string }
  | { readonly action: 'heal-all' }

/**
 * Trace events, as plain JSON. A process logs only what it has observed, and never a conclusion, so even the
 * trace of a faulty member can be trusted.
 */

export type TraceEvent = (
  | RaftTurn
  | PollEvent
  | LeaseChange
  | ProcessStatusEvent
  | ActiveFaultsEvent
  | MeasurementEvent
  | Gap
  | PodStatusEvent
  | LogLineEvent
  | Note
  | ObjectChangeEvent
) &
  EventOrigin

export interface EventOrigin {
  /** Unix time in a real cluster, and otherwise the time since the run began. */
  readonly atMs: number
  /**
   * What the event is about, which is one row of the timeline: a process, a pod such as `pod/db-0`, or an
   * object such as `Service default/db`.
   */
  readonly process: string
}

/**
 * One turn of a Raft member, in which it handles a batch of input: what it received, what it sent, and its
 * state afterwards.
 */
export interface RaftTurn {
  readonly type: 'raft'
  /** The member's Raft id. Peers use it until they learn the member's name. */
  readonly id: string
  readonly received: readonly TracedMessage[]
  readonly sent: readonly TracedMessage[]
  /** Why its role, term or leader changed, as in `LeadershipChange`; `start` in its first turn. */
  readonly reasons: readonly string[]
  readonly state: TracedMemberState
  /** How long the member had not heard from its leader when this turn began. */
  readonly silentMs?: number | undefined
  /** The member may now serve reads at `index`. A leader names the peers that confirmed its leadership. */
  readonly read?: { readonly index: number; readonly confirmedBy?: readonly string[] | undefined } | undefined
  /** The number of turns of an unsuccessful election that were left out of the record before this turn. */
  readonly omitted?: number | undefined
}

export interface TracedMemberState {
  readonly role: string
  readonly term: number
  readonly vote?: string | undefined
  readonly leader?: string | undefined
  /** Whether it has heard from a leader too recently to grant a vote. */
  readonly hasRecentLeader: boolean
  readonly commitIndex: number
  readonly lastIndex: number
  /** The last entry on its disk. */
  readonly stableIndex: number
  /** For each recent term in the member's log, the first known index. The oldest term comes first. */
  readonly terms: readonly (readonly [index: number, term: number])[]
  readonly voters: readonly string[]
  /** The former voters, during a joint configuration. */
  readonly outgoing: readonly string[]
  /** For a leader, the last entry that it counts as stored by each peer. */
  readonly matches?: readonly (readonly [peer: string, index: number])[] | undefined
}

/** The sender and the receiver record the same fields, except for `peer`. */
export interface TracedMessage {
  /** As in `raft/message.ts`, or `pre-vote` or `pre-vote-response`. */
  readonly type: string
  readonly peer: string
  readonly term: number
  /** The last entry that the message carries, acknowledges or refers to. */
  readonly index?: number
  /** In a request for a vote, the term of the entry at `index`. */
  readonly logTerm?: number
  /** In an append, the term of the entry before those that the message carries. */
  readonly prevTerm?: number
  /** The number of entries in the message. */
  readonly count?: number
  readonly isGranted?: boolean
  /** Distinguishes the message from others whose remaining fields are equal. */
  readonly tag?: string
}

/** A member's response to a poll. etcd and older releases are polled, because they record no `RaftTurn`. */
export interface PollEvent {
  readonly type: 'sample'
  readonly role: string
  readonly term?: number | undefined
  readonly leader?: string | undefined
  readonly commitIndex?: number | undefined
}

/** A step of a scheduler or controller-manager in the election for `lease`. */
export type LeaseChange = { readonly type: 'lease'; readonly lease: string } & LeaseStep

export type LeaseStep =
  | { readonly step: 'suspected'; readonly holder: string; readonly isDisconnected: boolean }
  | {
      readonly step: 'claimed'
      readonly holder?: string | undefined
      readonly why: 'free' | 'own' | 'suspected' | 'expired'
      /** The age of the Lease's `renewTime`. */
      readonly renewedAgoMs?: number | undefined
    }
  | { readonly step: 'acquired'; readonly term: number; readonly isFenced: boolean }
  /** The term's first fenced write that an apiserver accepted (`applied`) or rejected (`refused`). */
  | { readonly step: 'applied' | 'refused'; readonly request: string }
  | { readonly step: 'working' | 'lost' | 'stopped' }

/** A change of a process's status, recorded by whatever runs the process. */
export interface ProcessStatusEvent {
  readonly type: 'status'
  readonly status: 'started' | 'killed' | 'exited' | 'paused' | 'resumed'
}

/** All machine, link, disk and clock faults that are now active in a supervisor. Replaces the last list. */
export interface ActiveFaultsEvent {
  readonly type: 'faults'
  readonly active: readonly { readonly label: string; readonly targets: readonly string[] }[]
}

/** What `skedia kill`, `pause` or `cut` has measured. The time of the event is that of the fault. */
export interface MeasurementEvent {
  readonly type: 'measurement'
  /** Such as `power-off n3`. */
  readonly fault: string
  /** The time from the fault until everything that the command measures worked again. */
  readonly failoverMs: number
  /** How many of the command's test writes were delayed, and how many were lost. Absent if it made none. */
  readonly delayed?: number | undefined
  readonly lost?: number | undefined
}

/** The events of the process from now until `endMs` were discarded, because its record was full. */
interface Gap {
  readonly type: 'gap'
  readonly endMs: number
}

/** A pod of an application, as the API reports it. */
export interface PodStatusEvent {
  readonly type: 'pod'
  /** As `kubectl get pods` prints it, or `Deleted`. */
  readonly status: string
  readonly isReady: boolean
  readonly restarts: number
  readonly node?: string | undefined
  /** Why it is not ready, and how its containers last ended. */
  readonly reason?: string | undefined
}

/** A line that a container or a controller has printed. */
export interface LogLineEvent {
  readonly type: 'log'
  readonly text: string
}

/** A fact that is already written as a sentence, such as a Kubernetes Event. */
interface Note {
  readonly type: 'note'
  readonly text: string
  readonly isWarning?: boolean
  readonly isRoutine?: boolean
}

/** One change of an API object. */
export interface ObjectChangeEvent {
  readonly type: 'object'
  /** `deletes` sets the deletionTimestamp, and `removes` takes the object out of the store. */
  readonly verb: 'creates' | 'updates' | 'deletes' | 'removes'
  readonly revision: number
  readonly author: string
  readonly fields: readonly FieldChange[]
  readonly request?: WriteRequest | undefined
}

/** The values are JSON, or null where the field is absent. */
export type FieldChange = readonly [path: string, before: string | null, after: string | null]

/** The request that made a change, and what its sender knew when it sent it. */
export interface WriteRequest {
  readonly sender: string
  readonly sentMs: number
  readonly text: string
  readonly apiserver: string
  /** Such as `resourceVersion 41`. Absent if the request could not be decoded. */
  readonly preconditions?: readonly string[] | undefined
  /**
   * `carried` is the leader's term in the request. `whenSent` and `whenApplied` are the term in the Lease at
   * those two moments.
   */
  readonly term?: Readonly<Record<'carried' | 'whenSent' | 'whenApplied', string>> | undefined
  /** For each kind, the revision up to which the sender's watch had delivered events. */
  readonly delivered: Readonly<Record<string, number>>
  /** The sender's last reads that bypassed its cache. */
  readonly reads: readonly { readonly atMs: number; readonly text: string }[]
}

/** Whether this is an election message. Both its sender and its receiver then start tracing. */
export function isElectionMessage(type: string): boolean {
  return electionMessages.has(type)
}

const electionMessages: ReadonlySet<string> = new Set([
  'pre-vote',
  'pre-vote-response',
  'vote',
  'vote-response',
  'timeout-now',
  'stale-term',
])

/** Undefined if the log has no such entry, or the record does not reach back to it. */
export function tracedTermAt({ terms, lastIndex }: TracedMemberState, index: number): number | undefined {
  return index > lastIndex ? undefined : terms.findLast(([first]) => first <= index)?.[1]
}

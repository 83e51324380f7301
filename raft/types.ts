/**
 * Basic Raft types. Source: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm" (the
 * Raft paper), and Ongaro's dissertation for membership and reads.
 */
declare const term: unique symbol
declare const logIndex: unique symbol
declare const memberId: unique symbol

/** Raft's logical clock. 0 before the first election. */
export type Term = number & { readonly [term]: true }
/** Position in the replicated log. The first entry has index 1; 0 means "none". */
export type LogIndex = number & { readonly [logIndex]: true }
/** A 64-bit id as 16 lower-case hex digits. Never reused within a cluster. */
export type MemberId = string & { readonly [memberId]: true }

export const toTerm = (value: number): Term => value as Term // unsafe: the one place where a number becomes a term
export const toLogIndex = (value: number): LogIndex => value as LogIndex // unsafe: likewise for an index
export const toMemberId = (value: string): MemberId => value as MemberId // unsafe: likewise for a member id

/**
 * `normal` carries a command of the state machine; `empty` is a new leader's first entry, which carries
 * only its incarnation; `conf-change` carries an encoded membership change, which Raft itself decodes.
 */
export type EntryKind = 'normal' | 'empty' | 'conf-change'

export interface Entry {
  readonly index: LogIndex
  readonly term: Term
  readonly kind: EntryKind
  readonly data: Uint8Array
}

/**
 * An applied configuration. While it is joint, `votersOutgoing` is not empty and both majorities must agree.
 */
export interface ConfState {
  readonly voters: readonly MemberId[]
  readonly votersOutgoing: readonly MemberId[]
  readonly learners: readonly MemberId[]
  /** Demoted voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly MemberId[]
  readonly autoLeave: boolean
}

/**
 * State that must be durable before a member responds to an RPC (Raft paper, Figure 2). `commitIndex` is only
 * a hint that speeds up restarts: it may lag, and it is clamped to the end of the log.
 */
export interface HardState {
  readonly term: Term
  readonly vote: MemberId | undefined
  readonly commitIndex: LogIndex
}

/** The position of an entry, or (0, 0) before the first. */
export interface LogPosition {
  readonly index: LogIndex
  readonly term: Term
}

/**
 * The leader's view of one peer's log, and flow control for appends to it.
 *
 *            rejected, unreachable            needed entries are compacted
 *        ┌───────────────────────────┐      ┌──────────────────────────────┐
 *        ▼                           │      │                              ▼
 *    ┌───────┐  accepted       ┌───────────┐│                        ┌──────────┐
 *    │ probe │────────────────▶│ replicate │┴──── (from probe too) ─▶│ snapshot │
 *    └───────┘                 └───────────┘                         └──────────┘
 *          ▲                        ▲         accepted >= first index      │ │
 *          │                        └──────────────────────────────────────┘ │
 *          └───────────────────── stream ended, done or failed ──────────────┘
 *
 *   probe      the match index is unknown; send one append per response or heartbeat round
 *   replicate  pipeline appends up to the inflight limits
 *   snapshot   a snapshot is in flight; send no appends
 *
 * Invariants:
 * - matchIndex < nextIndex.
 * - matchIndex never decreases within a term, because acknowledged entries are durable. The exception
 *   is a peer whose disk was reverted to an older copy; see `hasLostEntries`.
 * - In `replicate`, exactly the entries matchIndex + 1 .. nextIndex - 1 are in flight.
 *
 * Source: Raft paper 5.3; the states are etcd-io/raft's (tracker/progress.go).
 */
import { assert } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { PeerTiming } from '../timing.ts'
import type { LogIndex } from '../types.ts'
import { toLogIndex } from '../types.ts'
import type { InflightLimits } from './inflights.ts'
import { Inflights } from './inflights.ts'

export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** The threshold of `hasLostEntries`. A single rejection may just be an old message that arrived late. */
const contradictionsMax = 3

export class Progress {
  readonly inflights: Inflights
  readonly timing = new PeerTiming()
  #state: ProgressState = 'probe'
  #matchIndex = toLogIndex(0)
  #nextIndex: LogIndex
  #isProbeSent = false
  #isAppendForced = false
  #snapshotIndex = toLogIndex(0)
  /** Rejections of entries that the peer had acknowledged, since it last accepted an append. */
  #contradictions = 0
  /** The highest commit index sent so far, used to avoid redundant appends. */
  sentCommitIndex = toLogIndex(0)
  /** The commit index last reported by the peer. */
  knownCommitIndex = toLogIndex(0)
  /** When the last message of this term arrived from the peer (monotonic milliseconds). */
  lastContactMs: number

  constructor(options: { nextIndex: LogIndex; nowMs: number; limits: InflightLimits }) {
    this.#nextIndex = options.nextIndex
    this.lastContactMs = options.nowMs
    this.inflights = new Inflights(options.limits)
  }

  get state(): ProgressState {
    return this.#state
  }

  get matchIndex(): LogIndex {
    return this.#matchIndex
  }

  get nextIndex(): LogIndex {
    return this.#nextIndex
  }

  /** The index of the snapshot in flight, in state `snapshot`. */
  get snapshotIndex(): LogIndex {
    return this.#snapshotIndex
  }

  /** Whether flow control currently blocks sending entries. */
  get isPaused(): boolean {
    if (this.#state === 'snapshot') return true
    return this.#state === 'probe' ? this.#isProbeSent : this.inflights.isFull
  }

  /** Whether to send an append even without new entries, because the peer may have missed one. */
  get isAppendForced(): boolean {
    return this.#isAppendForced && this.#state !== 'snapshot'
  }

  /** Whether the peer has been sent entries but not yet the commit index that covers them. */
  lacksCommit(commitIndex: LogIndex): boolean {
    return this.#state === 'replicate' && this.sentCommitIndex < Math.min(commitIndex, this.#nextIndex - 1)
  }

  /**
   * Forces one append, possibly empty, to a responsive but lagging peer. If its log has a gap, the rejection
   * triggers a repair.
   */
  forceAppend(): void {
    this.#isProbeSent = false
    this.#isAppendForced = true
  }

  /** Records a sent append that ends at `lastIndex` (nextIndex - 1 for an empty append). */
  sent(options: { lastIndex: LogIndex; sizeBytes: number; commitIndex: LogIndex }): void {
    const { lastIndex, sizeBytes, commitIndex } = options
    this.#isAppendForced = false
    this.sentCommitIndex = toLogIndex(Math.max(this.sentCommitIndex, commitIndex))
    if (this.#state === 'probe') {
      this.#isProbeSent = true
    } else if (lastIndex >= this.#nextIndex) {
      this.inflights.add(lastIndex, sizeBytes)
      this.#nextIndex = toLogIndex(lastIndex + 1)
    }
  }

  /**
   * Records that the peer matches up to `matchIndex`. Returns false if that was already known. A peer leaves
   * state `snapshot` once it can continue from `firstIndex`, the start of the leader's log.
   */
  accepted(matchIndex: LogIndex, firstIndex: LogIndex): boolean {
    const hasAdvanced = matchIndex > this.#matchIndex
    this.#contradictions = 0
    if (hasAdvanced) this.#matchIndex = matchIndex
    this.#nextIndex = toLogIndex(Math.max(this.#nextIndex, matchIndex + 1))
    if (this.#state === 'probe') {
      if (matchIndex === this.#matchIndex) this.#becomeReplicate()
    } else if (this.#state === 'replicate') {
      this.inflights.freeTo(matchIndex)
    } else if (this.#matchIndex + 1 >= firstIndex) {
      this.#becomeReplicate()
    }
    this.#check()
    return hasAdvanced
  }

  /**
   * Records a rejection at `prevIndex`, with `hintIndex` as the next guess for the match. Ignores a stale
   * rejection and returns false.
   */
  rejected(prevIndex: LogIndex, hintIndex: LogIndex): boolean {
    if (this.#state === 'snapshot') return false
    if (prevIndex <= this.#matchIndex) this.#contradictions += 1
    if (this.#state === 'replicate') {
      if (prevIndex <= this.#matchIndex) return false
      this.becomeProbe()
      return true
    }
    if (this.#nextIndex - 1 !== prevIndex) return false
    this.#nextIndex = toLogIndex(Math.max(Math.min(prevIndex, hintIndex + 1), this.#matchIndex + 1))
    this.#isProbeSent = false
    this.#check()
    return true
  }

  /**
   * Whether the peer keeps rejecting what it has acknowledged, as after its VM was reverted to a snapshot.
   */
  get hasLostEntries(): boolean {
    return this.#contradictions >= contradictionsMax
  }

  /**
   * Forgets the match index and probes from `hintIndex`, as if the peer had acknowledged nothing. This is
   * always safe, because it cannot undo a commit and can only delay one.
   */
  forgetMatch(hintIndex: LogIndex): void {
    this.#reset('probe')
    this.#contradictions = 0
    this.#matchIndex = this.sentCommitIndex = this.knownCommitIndex = toLogIndex(0)
    this.#nextIndex = toLogIndex(hintIndex + 1)
  }

  /** Switches to probing, starting after the last known match. */
  becomeProbe(): void {
    const after = this.#state === 'snapshot' ? this.#snapshotIndex : 0
    this.#reset('probe')
    this.#nextIndex = toLogIndex(Math.max(this.#matchIndex + 1, after + 1))
    this.#check()
  }

  /** Records that a snapshot at `index` is about to be sent. */
  becomeSnapshot(index: LogIndex): void {
    this.#reset('snapshot')
    this.#snapshotIndex = index
    this.#nextIndex = toLogIndex(Math.max(index, this.#matchIndex) + 1)
    this.#check()
  }

  /** Records the end of a snapshot transfer. A failed transfer is retried at the next heartbeat. */
  snapshotEnded(isOk: boolean): void {
    if (this.#state !== 'snapshot') return
    sometimes('raft: a snapshot transfer fails', !isOk)
    if (!isOk) this.#snapshotIndex = toLogIndex(0)
    this.becomeProbe()
    this.#isProbeSent = !isOk
  }

  #becomeReplicate(): void {
    this.#reset('replicate')
    this.#nextIndex = toLogIndex(this.#matchIndex + 1)
  }

  #reset(state: ProgressState): void {
    this.#state = state
    this.#isProbeSent = false
    this.#isAppendForced = false
    if (state !== 'probe') this.#snapshotIndex = toLogIndex(0)
    this.inflights.reset()
  }

  #check(): void {
    assert(
      this.#matchIndex < this.#nextIndex,
      () => `matchIndex ${this.#matchIndex} >= nextIndex ${this.#nextIndex}`,
    )
  }
}

/**
 * One member's log with its frontiers and what the WAL has been given.
 *
 *      compacted │ in the WAL only │          entries held here                      │
 *   ─────────────┼─────────────────┼─────────────────────────────────────────────────┤
 *     offset ────┘     evicted ────┘ applied ≤ commit    stable       handed ≤ last ─┘
 *
 *   offset   the last entry that is gone; its index and term are kept for the consistency check
 *   evicted  the last entry that only the WAL holds: a lagging peer gets it from there, so what all have
 *            already does not fill the memory; of the entries up to here only the terms are kept
 *   applied  handed out for applying; never above min(commit, stable), so that what the state machine has
 *            is in this member's own WAL
 *   commit   known to be committed; never above last, never falls
 *   stable   on this member's own disk, as it stands in this log
 *   handed   given to the WAL, perhaps not yet synced
 *
 * A late disk ack must not mark an entry stable that was replaced meanwhile, even by one that looks the
 * same (the ABA case of asynchronous appends). So each hand-over has a sequence number that never comes
 * again, and a truncation at index i shortens every hand-over still under way to i - 1: when its ack
 * arrives it vouches only for entries that no later write has replaced.
 *
 *   append 5..7 (#1) ─ truncate at 6 ─ append 6'..6' (#2) ─ ack #1: stable = 5 ─ ack #2: stable = 6
 *
 * Source: Raft paper 5.3, 5.4.2; etcd-io/raft log.go and its `async_storage_writes_append_aba_race`.
 */
import { assert, defined } from '../platform/assert.ts'
import type { Entry, LogIndex, LogPosition, Term } from './types.ts'
import { toLogIndex, toTerm } from './types.ts'

/** Entries for the WAL: they replace whatever it holds from `entries[0].index` on. */
export interface HandOver {
  /** Give it back to `stableTo` once durable. */
  readonly sequence: number
  /** Term of the entry before the first; lets the WAL's reader check the join. */
  readonly prevTerm: Term
  readonly entries: readonly Entry[]
}

/** What an entry weighs beside its data, so that portions of tiny entries are bounded too. */
const entryOverheadBytes = 64

/** Entries that only the WAL holds, about `bytesMax` of them but at least one. */
export type ReadEntries = (from: LogIndex, to: LogIndex, bytesMax: number) => readonly Entry[]

/** Where a log that does not hold everything finds the rest. */
export interface LogStorage {
  /** Applied entries stay in memory while all together weigh no more than this. */
  readonly heldBytesMax: number
  readonly read: ReadEntries
}

interface PendingAppend {
  readonly sequence: number
  readonly sinceMs: number
  /** The last index that this hand-over still vouches for; 0 when it carried no entries. */
  lastIndex: LogIndex
  /** Since when all of it is committed, by other members' disks; undefined while it is not. */
  overtakenMs: number | undefined
}

export class RaftLog {
  readonly #storage: LogStorage | undefined
  #offset: LogPosition
  #evictedIndex: LogIndex
  /** Of the entries from the offset to the evicted ones' end: each term with its first index, in order. */
  #evictedTerms: LogPosition[] = []
  /** Those after the evicted ones. */
  #entries: Entry[]
  #commitIndex: LogIndex
  #appliedIndex: LogIndex
  #stableIndex: LogIndex
  #handedIndex: LogIndex
  #pending: PendingAppend[] = []
  #sequence = 0
  /** What the held entries weigh. */
  #bytes = 0

  /**
   * Everything given here was read from the disk, so it is stable. Without `storage` all of it is held here.
   */
  constructor(
    restored: {
      offset: LogPosition
      entries: readonly Entry[]
      commitIndex: LogIndex
      appliedIndex: LogIndex
    },
    storage?: LogStorage,
  ) {
    this.#storage = storage
    this.#offset = restored.offset
    this.#evictedIndex = restored.offset.index
    this.#entries = [...restored.entries]
    this.#bytes = bytesOf(this.#entries)
    this.#stableIndex = this.lastIndex
    this.#handedIndex = this.lastIndex
    const { appliedIndex } = restored
    assert(
      appliedIndex >= this.#offset.index && appliedIndex <= this.lastIndex,
      () => `applied index ${appliedIndex} is outside of the log [${this.#offset.index}, ${this.lastIndex}]`,
    )
    this.#appliedIndex = appliedIndex
    const commit = Math.max(restored.commitIndex, appliedIndex)
    this.#commitIndex = toLogIndex(Math.min(commit, this.lastIndex))
    this.#evict()
  }

  /** The first index that is not compacted; lastIndex + 1 when all are. */
  get firstIndex(): LogIndex {
    return toLogIndex(this.#offset.index + 1)
  }

  get lastIndex(): LogIndex {
    return toLogIndex(this.#evictedIndex + this.#entries.length)
  }

  get lastTerm(): Term {
    return this.#entries.at(-1)?.term ?? this.#evictedTerms.at(-1)?.term ?? this.#offset.term
  }

  get commitIndex(): LogIndex {
    return this.#commitIndex
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex
  }

  get stableIndex(): LogIndex {
    return this.#stableIndex
  }

  /** Since when the oldest hand-over has been waiting for the disk; undefined when none is. */
  get oldestPendingSinceMs(): number | undefined {
    return this.#pending[0]?.sinceMs
  }

  /**
   * Since when others have committed what the oldest hand-over still waits for; undefined when it is not so.
   */
  get overtakenSinceMs(): number | undefined {
    return this.#pending[0]?.overtakenMs
  }

  get hasUnhanded(): boolean {
    return this.#handedIndex < this.lastIndex
  }

  get hasApplicable(): boolean {
    return this.#appliedIndex < Math.min(this.#commitIndex, this.#stableIndex)
  }

  /** Whether a membership change is committed but not applied. */
  hasUnappliedConfChange(): boolean {
    for (let index = this.#appliedIndex + 1; index <= this.#commitIndex; index += 1) {
      if (this.#entries[index - this.#evictedIndex - 1]?.kind === 'conf-change') return true
    }
    return false
  }

  /** The term at `index`; undefined when it is compacted or beyond the end. */
  termAt(index: LogIndex): Term | undefined {
    if (index > this.#evictedIndex) return this.#entries[index - this.#evictedIndex - 1]?.term
    if (index < this.#offset.index) return undefined
    return this.#evictedTerms.findLast((first) => first.index <= index)?.term ?? this.#offset.term
  }

  matches(position: LogPosition): boolean {
    return this.termAt(position.index) === position.term
  }

  /** Whether a log that ends at `position` is at least as up to date as this one (Raft paper 5.4.1). */
  isUpToDate(position: LogPosition): boolean {
    if (position.term !== this.lastTerm) return position.term > this.lastTerm
    return position.index >= this.lastIndex
  }

  /** A leader's own entries, at the end. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      assert(
        entry.index === this.lastIndex + 1,
        () => `entry ${entry.index} does not follow ${this.lastIndex}`,
      )
      assert(
        entry.term >= this.lastTerm,
        () => `entry of term ${entry.term} after one of term ${this.lastTerm}`,
      )
      this.#entries.push(entry)
      this.#bytes += entryOverheadBytes + entry.data.length
    }
  }

  /**
   * A leader's entries, after `prev`. Returns the last index that now equals the leader's log, or undefined
   * when this log has no entry `prev`. Truncates only at a real conflict: an old append that arrives late
   * must not cut off what a newer one brought.
   */
  appendAfter(prev: LogPosition, entries: readonly Entry[]): LogIndex | undefined {
    if (!this.matches(prev)) return undefined
    const fresh = entries.findIndex((entry) => this.termAt(entry.index) !== entry.term)
    const first = entries[fresh]
    if (first) {
      if (first.index <= this.lastIndex) this.#truncateFrom(first.index)
      this.append(fresh === 0 ? entries : entries.slice(fresh))
    }
    return toLogIndex(prev.index + entries.length)
  }

  /**
   * The last entry at or before `position.index` whose term is at most `position.term`; what the log no
   * longer holds counts as such. Lets both sides of a conflict skip whole terms.
   */
  lastNotAfter(position: LogPosition): LogPosition {
    let index = toLogIndex(Math.min(position.index, this.lastIndex))
    for (;;) {
      const term = this.termAt(index)
      if (term === undefined) return { index, term: toTerm(0) }
      if (term <= position.term) return { index, term }
      index = toLogIndex(index - 1)
    }
  }

  /** Entries from `from` on, about `bytesMax` in all, but at least one when there is one. */
  slice(from: LogIndex, bytesMax: number): readonly Entry[] {
    return from > this.#evictedIndex
      ? this.#slice(from, this.lastIndex, bytesMax)
      : this.#read(from, bytesMax)
  }

  /** `index` is known to be committed. Never moves back. */
  commitTo(index: LogIndex, nowMs: number): boolean {
    if (index <= this.#commitIndex) return false
    assert(index <= this.lastIndex, () => `commit index ${index} is past the log's end ${this.lastIndex}`)
    this.#commitIndex = index
    for (const pending of this.#pending) if (pending.lastIndex <= index) pending.overtakenMs ??= nowMs
    return true
  }

  /** What the WAL must write next; each hand-over's sequence is the previous one's plus one. */
  handOver(nowMs: number): HandOver {
    this.#sequence += 1
    const first = toLogIndex(this.#handedIndex + 1)
    const entries = this.#entries.slice(this.#handedIndex - this.#evictedIndex)
    const prevTerm = defined(this.termAt(this.#handedIndex), 'term of entry', this.#handedIndex)
    assert(
      entries[0] === undefined || entries[0].index === first,
      () => `hand-over does not begin at ${first}`,
    )
    this.#handedIndex = this.lastIndex
    const lastIndex = entries.length > 0 ? this.lastIndex : toLogIndex(0)
    const overtakenMs = lastIndex <= this.#commitIndex ? nowMs : undefined
    this.#pending.push({ sequence: this.#sequence, sinceMs: nowMs, lastIndex, overtakenMs })
    return { sequence: this.#sequence, prevTerm, entries }
  }

  /** Every hand-over up to `sequence` is durable. Returns whether the stable frontier moved. */
  stableTo(sequence: number): boolean {
    const before = this.#stableIndex
    while (this.#pending[0] && this.#pending[0].sequence <= sequence) {
      const done = this.#pending.shift()
      if (done && done.lastIndex > this.#stableIndex) this.#stableIndex = done.lastIndex
    }
    assert(
      this.#stableIndex <= this.#handedIndex,
      () => `stable ${this.#stableIndex} > handed ${this.#handedIndex}`,
    )
    return this.#stableIndex > before
  }

  /** The next committed entries that are on this member's disk, marked as applied from here on. */
  takeApplicable(bytesMax: number): readonly Entry[] {
    const limit = toLogIndex(Math.min(this.#commitIndex, this.#stableIndex))
    const entries = this.#slice(toLogIndex(this.#appliedIndex + 1), limit, bytesMax)
    const last = entries.at(-1)
    if (!last) return entries
    this.#appliedIndex = last.index
    this.#evict()
    return entries
  }

  /** Lets go of the oldest entries when too much is held; they are applied, and so in this member's WAL. */
  #evict(): void {
    if (!this.#storage || this.#bytes <= this.#storage.heldBytesMax) return
    let count = 0
    for (const { index, term, data } of this.#entries) {
      // Half of them at a time: each time the rest is copied.
      if (this.#bytes <= this.#storage.heldBytesMax / 2 || index > this.#appliedIndex) break
      if (term !== (this.#evictedTerms.at(-1)?.term ?? this.#offset.term))
        this.#evictedTerms.push({ index, term })
      this.#bytes -= entryOverheadBytes + data.length
      count += 1
    }
    if (count === 0) return
    this.#entries = this.#entries.slice(count)
    this.#evictedIndex = toLogIndex(this.#evictedIndex + count)
  }

  #read(from: LogIndex, bytesMax: number): readonly Entry[] {
    assert(from > this.#offset.index, () => `entry ${from} is compacted (offset ${this.#offset.index})`)
    return defined(this.#storage, 'the storage of evicted entries').read(from, this.#evictedIndex, bytesMax)
  }

  /** Forgets entries up to `index`, which must be applied. Nothing happens when they are gone already. */
  compactTo(index: LogIndex): void {
    if (index <= this.#offset.index) return
    assert(
      index <= this.#appliedIndex,
      () => `compact to ${index} above the applied index ${this.#appliedIndex}`,
    )
    const term = defined(this.termAt(index), 'term of entry', index)
    this.#evictedTerms = this.#evictedTerms.filter((first) => first.index > index)
    if (index > this.#evictedIndex) {
      this.#entries = this.#entries.slice(index - this.#evictedIndex)
      this.#bytes = bytesOf(this.#entries)
      this.#evictedIndex = index
    }
    this.#offset = { index, term }
  }

  /** The state machine now stands at `position`, by a snapshot: the log begins anew after it. */
  restore(position: LogPosition): void {
    assert(
      position.index > this.#commitIndex,
      () => `restore to ${position.index} below commit ${this.#commitIndex}`,
    )
    this.#offset = position
    this.#evictedIndex = position.index
    this.#evictedTerms = []
    this.#entries = []
    this.#bytes = 0
    this.#commitIndex = position.index
    this.#appliedIndex = position.index
    this.#stableIndex = position.index
    this.#handedIndex = position.index
    for (const pending of this.#pending) pending.lastIndex = toLogIndex(0)
  }

  #truncateFrom(index: LogIndex): void {
    assert(
      index > this.#commitIndex,
      () => `entry ${index} conflicts below the commit index ${this.#commitIndex}`,
    )
    const keep = toLogIndex(index - 1)
    this.#entries.length = keep - this.#evictedIndex
    this.#bytes = bytesOf(this.#entries)
    this.#stableIndex = toLogIndex(Math.min(this.#stableIndex, keep))
    this.#handedIndex = toLogIndex(Math.min(this.#handedIndex, keep))
    for (const pending of this.#pending) pending.lastIndex = toLogIndex(Math.min(pending.lastIndex, keep))
  }

  /** [from, to], bounded by bytes; at least one entry when the range is not empty. */
  #slice(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    assert(
      from > this.#evictedIndex,
      () => `entry ${from} is not held (only those after ${this.#evictedIndex})`,
    )
    const start = from - this.#evictedIndex - 1
    const limit = to - this.#evictedIndex
    let end = start
    let bytes = 0
    while (end < limit) {
      bytes += entryOverheadBytes + (this.#entries[end]?.data.length ?? 0)
      if (bytes > bytesMax && end > start) break
      end += 1
    }
    return end > start ? this.#entries.slice(start, end) : []
  }
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entryOverheadBytes + entry.data.length
  return bytes
}

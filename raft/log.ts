/**
 * One member's Raft log, and the state of its pending WAL writes.
 *
 *      compacted │ in the WAL only │                    in memory                    │
 *   ─────────────┼─────────────────┼─────────────────────────────────────────────────┤
 *     offset ────┘     evicted ────┘ applied ≤ commit    stable    submitted ≤ last ─┘
 *
 *   offset     the last compacted entry; its index and term are kept for the consistency check
 *   evicted    the last entry dropped from memory, except for its term; lagging peers read from the WAL
 *   applied    the last entry returned for applying; at most min(firm, stable), so the state machine is
 *              never ahead of the local WAL
 *   commit     the last entry known to be committed; at most last, and never decreases
 *   firm       commit, but before any membership change whose commit is not on the local disk yet
 *   stable     the last entry that is durable on the local disk
 *   submitted  the last entry passed to the WAL, possibly not yet synced
 *
 * A late disk ack must not mark a replaced entry as stable, even if the replacement is identical (the ABA
 * problem of asynchronous appends). Each write therefore has a unique sequence number, and a truncation at
 * index i limits every pending write to i - 1.
 *
 *   append 5..7 (#1) ─ truncate at 6 ─ append 6'..6' (#2) ─ ack #1: stable = 5 ─ ack #2: stable = 6
 *
 * Source: Raft paper 5.3, 5.4.2; etcd-io/raft log.go and its `async_storage_writes_append_aba_race`.
 */
import { assert, defined } from '../lib/platform/assert.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { Entry, LogIndex, LogPosition, Term } from './types.ts'
import { toLogIndex, toTerm } from './types.ts'

/** Entries to write to the WAL. They replace any existing entries from `entries[0].index` on. */
export interface LogWrite {
  /** Pass this to `stableTo` once the write is durable. */
  readonly sequence: number
  /** The term of the preceding entry, which lets recovery check continuity. */
  readonly prevTerm: Term
  readonly entries: readonly Entry[]
}

/** Size charged per entry in addition to its data, so that batches of tiny entries are bounded too. */
const entryOverheadBytes = 64

/** Reads evicted entries from the WAL: about `bytesMax` in total, but at least one. */
export type ReadEntries = (from: LogIndex, to: LogIndex, bytesMax: number) => readonly Entry[]

/** Backing storage for evicted entries. */
export interface LogStorage {
  /** Applied entries are evicted once the in-memory entries exceed this size. */
  readonly heldBytesMax: number
  readonly read: ReadEntries
}

interface PendingAppend {
  readonly sequence: number
  readonly sinceMs: number
  /** The last index that this write will make stable; 0 if it has no entries. */
  lastIndex: LogIndex
  readonly commitIndex: LogIndex
  /** When other members committed all of this write's entries; undefined until then. */
  overtakenMs: number | undefined
}

export class RaftLog {
  readonly #storage: LogStorage | undefined
  #offset: LogPosition
  #evictedIndex: LogIndex
  /** The first index of each term among the evicted entries, in order. */
  #evictedTerms: LogPosition[] = []
  /** The in-memory entries. */
  #entries: Entry[]
  #commitIndex: LogIndex
  #durableCommitIndex: LogIndex
  #appliedIndex: LogIndex
  #stableIndex: LogIndex
  #submittedIndex: LogIndex
  #pending: PendingAppend[] = []
  #sequence = 0
  /** The size of `#entries`. */
  #bytes = 0

  /** The initial entries come from disk and are stable. Without `storage`, no entry is evicted. */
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
    this.#submittedIndex = this.lastIndex
    const { appliedIndex } = restored
    assert(
      appliedIndex >= this.#offset.index && appliedIndex <= this.lastIndex,
      () => `applied index ${appliedIndex} is outside of the log [${this.#offset.index}, ${this.lastIndex}]`,
    )
    this.#appliedIndex = appliedIndex
    const commit = Math.max(restored.commitIndex, appliedIndex)
    this.#commitIndex = toLogIndex(Math.min(commit, this.lastIndex))
    this.#durableCommitIndex = this.#commitIndex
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

  /**
   * The commit index up to which entries may be applied, and which peers are told. It stops before a
   * membership change until the commit of that change is on this disk. A removed member stops when it learns
   * of the commit. A remaining member that forgot the commit in a crash could wait forever for the removed
   * member's vote.
   */
  get firmCommitIndex(): LogIndex {
    const change = this.#committedChangeAfter(this.#durableCommitIndex)
    return change === undefined ? this.#commitIndex : toLogIndex(change - 1)
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex
  }

  get stableIndex(): LogIndex {
    return this.#stableIndex
  }

  /** When the oldest pending write was submitted; undefined if none is pending. */
  get oldestPendingSinceMs(): number | undefined {
    return this.#pending[0]?.sinceMs
  }

  /** When other members committed the oldest pending write; undefined if they have not. */
  get overtakenSinceMs(): number | undefined {
    return this.#pending[0]?.overtakenMs
  }

  /** Whether entries, or the commit of a membership change, need a write. */
  get hasUnsubmitted(): boolean {
    if (this.#submittedIndex < this.lastIndex) return true
    const submittedCommitIndex = this.#pending.at(-1)?.commitIndex ?? this.#durableCommitIndex
    return this.#committedChangeAfter(submittedCommitIndex) !== undefined
  }

  get hasApplicable(): boolean {
    return this.#appliedIndex < Math.min(this.firmCommitIndex, this.#stableIndex)
  }

  /** Whether a membership change is committed but not applied. */
  hasUnappliedConfChange(): boolean {
    return this.#committedChangeAfter(this.#appliedIndex) !== undefined
  }

  /** The index of the first membership change after `after` that is committed but not applied. */
  #committedChangeAfter(after: LogIndex): number | undefined {
    for (let index = Math.max(after, this.#appliedIndex) + 1; index <= this.#commitIndex; index += 1) {
      if (this.#entries[index - this.#evictedIndex - 1]?.kind === 'conf-change') return index
    }
    return undefined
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

  /** Appends a leader's own entries. */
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
   * Appends the leader's entries after `prev`. Returns the last index known to match the leader's log, or
   * undefined if this log does not contain `prev`. Truncates only on a conflict, so that a delayed append
   * cannot remove newer entries.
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
   * Returns the last entry at or before `position.index` whose term is at most `position.term`. Compacted
   * entries are assumed to qualify. This lets leader and follower skip whole terms after a conflict.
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

  /** Returns about `bytesMax` of entries starting at `from`, and at least one if any exists. */
  slice(from: LogIndex, bytesMax: number): readonly Entry[] {
    return from > this.#evictedIndex
      ? this.#slice(from, this.lastIndex, bytesMax)
      : this.#read(from, bytesMax)
  }

  /** Advances the commit index. Returns whether it changed. */
  commitTo(index: LogIndex, nowMs: number): boolean {
    if (index <= this.#commitIndex) return false
    assert(index <= this.lastIndex, () => `commit index ${index} is past the log's end ${this.lastIndex}`)
    this.#commitIndex = index
    for (const pending of this.#pending) if (pending.lastIndex <= index) pending.overtakenMs ??= nowMs
    return true
  }

  /** Returns the next write for the WAL, which must store the commit index too. Sequences are consecutive. */
  nextWrite(nowMs: number): LogWrite {
    this.#sequence += 1
    const first = toLogIndex(this.#submittedIndex + 1)
    const entries = this.#entries.slice(this.#submittedIndex - this.#evictedIndex)
    const prevTerm = defined(this.termAt(this.#submittedIndex), 'term of entry', this.#submittedIndex)
    assert(entries[0] === undefined || entries[0].index === first, () => `write does not begin at ${first}`)
    this.#submittedIndex = this.lastIndex
    const lastIndex = entries.length > 0 ? this.lastIndex : toLogIndex(0)
    const commitIndex = this.#commitIndex
    const overtakenMs = lastIndex <= commitIndex ? nowMs : undefined
    this.#pending.push({ sequence: this.#sequence, sinceMs: nowMs, lastIndex, commitIndex, overtakenMs })
    return { sequence: this.#sequence, prevTerm, entries }
  }

  /** Marks writes up to `sequence` as durable. Returns whether the stable index advanced. */
  stableTo(sequence: number): boolean {
    const before = this.#stableIndex
    while (this.#pending[0] && this.#pending[0].sequence <= sequence) {
      const done = defined(this.#pending.shift(), 'a pending write')
      if (done.lastIndex > this.#stableIndex) this.#stableIndex = done.lastIndex
      this.#durableCommitIndex = done.commitIndex
    }
    assert(
      this.#stableIndex <= this.#submittedIndex,
      () => `stable ${this.#stableIndex} > handed ${this.#submittedIndex}`,
    )
    return this.#stableIndex > before
  }

  /** Returns the next committed and stable entries, and marks them as applied. */
  takeApplicable(bytesMax: number): readonly Entry[] {
    const limit = toLogIndex(Math.min(this.firmCommitIndex, this.#stableIndex))
    const entries = this.#slice(toLogIndex(this.#appliedIndex + 1), limit, bytesMax)
    const last = entries.at(-1)
    if (!last) return entries
    this.#appliedIndex = last.index
    this.#evict()
    return entries
  }

  /** Drops the oldest applied entries from memory when over the limit. They remain in the WAL. */
  #evict(): void {
    if (!this.#storage || this.#bytes <= this.#storage.heldBytesMax) return
    let count = 0
    for (const { index, term, data } of this.#entries) {
      // Evict down to half the limit, because each eviction copies the remaining entries.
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
    sometimes('raft: evicted entries are read from the WAL')
    return defined(this.#storage, 'the storage of evicted entries').read(from, this.#evictedIndex, bytesMax)
  }

  /** Discards entries up to `index`, which must be applied. No-op if they are already compacted. */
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

  /** Resets the log to start after an installed snapshot at `position`. */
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
    this.#submittedIndex = position.index
    for (const pending of this.#pending) pending.lastIndex = toLogIndex(0)
  }

  #truncateFrom(index: LogIndex): void {
    assert(
      index > this.#commitIndex,
      () => `entry ${index} conflicts below the commit index ${this.#commitIndex}`,
    )
    sometimes('raft: a conflict truncates the log')
    sometimes('raft: a conflict truncates a write in flight', this.#stableIndex < this.#submittedIndex)
    const keep = toLogIndex(index - 1)
    this.#entries.length = keep - this.#evictedIndex
    this.#bytes = bytesOf(this.#entries)
    this.#stableIndex = toLogIndex(Math.min(this.#stableIndex, keep))
    this.#submittedIndex = toLogIndex(Math.min(this.#submittedIndex, keep))
    for (const pending of this.#pending) pending.lastIndex = toLogIndex(Math.min(pending.lastIndex, keep))
  }

  /** Returns entries in [from, to] up to `bytesMax`, and at least one if the range is not empty. */
  #slice(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    assert(
      from > this.#evictedIndex,
      () => `entry ${from} is not in memory (evicted up to ${this.#evictedIndex})`,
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

/**
 * Fans changes out to watchers, with etcd's guarantees:
 *
 * - Ordered, unique and resumable.
 * - Atomic: all events of a revision are in one batch.
 * - Bookmarkable: everything up to a batch's revision has been delivered.
 * - Reliable: there are no gaps. If history is missing, the watch ends with `compacted`.
 *
 * A `synced` watcher receives changes as they are published. A watcher that is `behind` catches up from the
 * change log or the backend in bounded batches, while its connection has capacity. Each watcher stores only a
 * cursor, never undelivered events. Progress notifications take the same path as events, so they stay in
 * order.
 *
 *     add ──▶ behind ──pump catches up───▶ synced ──▶ publish delivers immediately
 *               ▲                            │
 *               └──── connection is full ────┘
 */
import { AssertionFailed } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { itemBytes, Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import { StoreError } from '../client/store-client.ts'
import { isInRange, type KeyRange } from '../mvcc/key.ts'
import type { RecordChange, RevisionChanges } from '../mvcc/mvcc.ts'
import { isTombstone, type RecordId } from '../mvcc/record.ts'

/** The history that watchers read. */
export interface WatchSource {
  readonly revision: number
  readonly compactRevision: number
  /** The changes of a revision in [compactRevision, revision], from memory or the backend. */
  changesAt(revision: number): { readonly changes: Iterable<RecordChange> }
  /** A record that has not been compacted. */
  recordAt(recordId: RecordId): Uint8Array
}

/** An event shared by all watchers with the same `prevKv` setting. */
export class OutgoingEvent {
  readonly record: Uint8Array
  /** The previous record, if it was requested and the key existed. */
  readonly previous: Uint8Array | undefined
  /**
   * An encoding cache for the protocol layer: `once` after the first send, and the bytes after the second.
   */
  encoded: 'once' | Uint8Array | undefined = undefined

  constructor(record: Uint8Array, previous: Uint8Array | undefined) {
    this.record = record
    this.previous = previous
  }
}

export interface OutgoingBatch {
  readonly revision: number
  readonly events: readonly OutgoingEvent[]
}

/** Receives a watcher's batches. */
export interface WatchSink {
  /** Whether it can accept more events. Progress and `end` are always accepted. */
  readonly isReady: () => boolean
  readonly deliver: (batch: OutgoingBatch) => void
  /** Ends the watch. No calls follow. */
  readonly end: (error: StoreError) => void
}

export interface HubWatchOptions {
  readonly range: KeyRange
  /** First revision to deliver. */
  readonly startRevision: number
  readonly wantsPrevious: boolean
  readonly wantsProgress: boolean
  /** Also sends progress for a revision that the watcher has seen. etcd's clients use it as a heartbeat. */
  readonly repeatsProgress?: boolean
  /** Filters out puts. `noDelete` does the same for deletes. */
  readonly noPut?: boolean
  readonly noDelete?: boolean
}

/** Limits on the revisions and bytes that one scan collects for a watcher. */
const pumpRevisionsMax = tunable('watch batch revisions', 1000, [1, 3])
const pumpBytesMax = tunable('watch batch bytes', 512 * 1024, [1, 300])
const publishBytesMax = 4 * 1024 * 1024

export class StoreWatcher {
  readonly options: HubWatchOptions
  readonly sink: WatchSink
  /**
   * While behind, the next revision to deliver. While synced, only a lower bound on the revisions to deliver.
   */
  next: number
  isSynced = false
  isEnded = false
  /** Send a progress notification as soon as the watcher is synced. */
  isProgressPending = false
  /** The last revision reported to the sink. */
  lastSentRevision = 0
  /** Whether the watcher has received events since the last `sendProgress`. */
  hasNewEvents = false

  constructor(options: HubWatchOptions, sink: WatchSink) {
    this.options = options
    this.sink = sink
    this.next = options.startRevision
  }
}

interface PendingBatch {
  readonly events: OutgoingEvent[]
  bytes: number
}

interface Scan {
  readonly batches: ReadonlyMap<StoreWatcher, PendingBatch>
  /** The first revision that was not read. */
  readonly next: number
}

function addTo(into: PendingBatch, event: OutgoingEvent): void {
  into.events.push(event)
  into.bytes += event.record.length + (event.previous?.length ?? 0)
}

/** Lazily builds a change's two event variants: with and without the previous record. */
class ChangeEvents {
  readonly #change: RecordChange
  readonly #before: () => Uint8Array | undefined
  #plain: OutgoingEvent | undefined
  #withPrevious: OutgoingEvent | undefined

  constructor(change: RecordChange, before: () => Uint8Array | undefined) {
    this.#change = change
    this.#before = before
  }

  get readBytes(): number {
    return this.#withPrevious?.previous?.length ?? 0
  }

  isWanted({ options: { noPut, noDelete } }: StoreWatcher): boolean {
    return !(noPut || noDelete) || !(isTombstone(this.#change.record) ? noDelete : noPut)
  }

  eventFor({ options }: StoreWatcher): OutgoingEvent {
    const { record, previous } = this.#change
    if (!options.wantsPrevious || previous === undefined) {
      this.#plain ??= new OutgoingEvent(record, undefined)
      return this.#plain
    }
    this.#withPrevious ??= new OutgoingEvent(record, this.#before())
    return this.#withPrevious
  }
}

export class WatchHub {
  readonly #source: () => WatchSource
  readonly #onBehind: () => void
  readonly #byKey = new Map<string, Set<StoreWatcher>>()
  readonly #byRange = new Set<StoreWatcher>()
  readonly #behind = new Set<StoreWatcher>()
  readonly #all = new Set<StoreWatcher>()
  /** The newest revision published. */
  #revision: number
  #isPublishing = false
  #isTurnOfOldest = false
  /** A round of `pump` that has stopped inside a large revision. */
  #round: { readonly work: Sliced; readonly compactRevision: number } | undefined
  #shouldYield = (): boolean => false

  /** `onBehind` is called when a watcher needs `pump`, which must not run within that call. */
  constructor({ source, onBehind }: { readonly source: () => WatchSource; readonly onBehind: () => void }) {
    this.#onBehind = onBehind
    this.#source = source
    this.#revision = source().revision
  }

  /** Every synced watcher has received all events up to this revision. */
  get revision(): number {
    return this.#revision
  }

  get watcherCount(): number {
    return this.#all.size
  }

  get behindCount(): number {
    return this.#behind.size
  }

  /** Whether any lagging watcher can accept a batch now. */
  get canPump(): boolean {
    for (const watcher of this.#behind) if (watcher.sink.isReady()) return true
    return false
  }

  /** Adds a watcher. It is `behind` until `pump` has processed it. */
  add(options: HubWatchOptions, sink: WatchSink): StoreWatcher {
    const watcher = new StoreWatcher(options, sink)
    this.#all.add(watcher)
    this.#behind.add(watcher)
    this.#onBehind()
    return watcher
  }

  /**
   * Returns the first revision not delivered to `watcher`, even if it has ended, so that it can be resumed.
   */
  nextOf(watcher: StoreWatcher): number {
    return watcher.isSynced ? Math.max(watcher.next, this.#revision + 1) : watcher.next
  }

  remove(watcher: StoreWatcher): void {
    watcher.isEnded = true
    this.#all.delete(watcher)
    this.#behind.delete(watcher)
    this.#removeFromIndex(watcher)
  }

  /**
   * Delivers newly applied revisions to the synced watchers. Revisions must be consecutive across calls. A
   * large one is left to `pump`, so that it does not hold up later writes.
   */
  publish(revisions: readonly RevisionChanges[]): void {
    const last = revisions[revisions.length - 1]
    if (last === undefined) return
    const pending = new Map<StoreWatcher, PendingBatch>()
    this.#isPublishing = true
    const first = this.#revision + 1
    let isLarge = false
    for (const { revision, changes } of revisions) {
      if (revision !== this.#revision + 1)
        throw new AssertionFailed(`watch: revision ${revision} follows ${this.#revision}`)
      this.#revision = revision
      let bytes = 0
      isLarge ||= changes.some(
        (change) => (bytes += itemBytes + this.#collect(pending, change, revision)) > publishBytesMax,
      )
    }
    this.#isPublishing = false
    if (isLarge) return this.#allFallBehind(first)
    for (const [watcher, { events }] of pending) {
      if (watcher.sink.isReady()) this.#deliver(watcher, { revision: last.revision, events })
      else this.#fallBehind(watcher, revisions[0]?.revision ?? last.revision)
    }
  }

  /** Adds a change to its watchers' batches, and returns the number of bytes read for that. */
  #collect(pending: Map<StoreWatcher, PendingBatch>, change: RecordChange, revision: number): number {
    const listeners = this.#byKey.get(change.key)
    if (listeners === undefined && this.#byRange.size === 0) return 0
    const variants = new ChangeEvents(change, () => this.#previousOf(change, revision))
    const take = (watcher: StoreWatcher) => {
      if (watcher.next > revision || !variants.isWanted(watcher)) return
      const found = pending.get(watcher)
      const into = found ?? { events: [], bytes: 0 }
      if (!found) pending.set(watcher, into)
      addTo(into, variants.eventFor(watcher))
    }
    listeners?.forEach(take)
    for (const watcher of this.#byRange) if (isInRange(watcher.options.range, change.key)) take(watcher)
    return variants.readBytes
  }

  #previousOf({ previous }: RecordChange, revision: number): Uint8Array | undefined {
    const source = this.#source()
    // While publishing, a compaction applied in the same turn has not removed any records yet.
    const isStored = revision > source.compactRevision || this.#isPublishing
    return previous && isStored ? source.recordAt(previous) : undefined
  }

  #deliver(watcher: StoreWatcher, batch: OutgoingBatch): void {
    watcher.lastSentRevision = batch.revision
    watcher.hasNewEvents ||= batch.events.length > 0
    watcher.sink.deliver(batch)
  }

  #fallBehind(watcher: StoreWatcher, next: number): void {
    sometimes('store: a watcher falls behind')
    watcher.next = Math.max(watcher.next, next)
    watcher.isSynced = false
    this.#removeFromIndex(watcher)
    this.#behind.add(watcher)
    this.#onBehind()
  }

  /**
   * Sends one bounded batch to each ready lagging watcher, until `shouldYield` returns true. When a member or
   * an apiserver dies, hundreds of watchers may arrive at once, each thousands of revisions behind. They
   * share scans: every second scan starts at the oldest cursor, and gathers the watchers that it reaches.
   */
  pump(shouldYield: () => boolean = () => false): void {
    const { compactRevision } = this.#source()
    // Resume an interrupted round, unless a compaction may have removed the rest of its revision.
    const work = this.#round?.compactRevision === compactRevision ? this.#round.work : this.#catchUp()
    this.#round = undefined
    this.#shouldYield = shouldYield
    while (this.#round === undefined && !work.next().done)
      if (shouldYield()) this.#round = { work, compactRevision }
  }

  *#catchUp(): Sliced {
    const source = this.#source()
    const waiting = new Set<StoreWatcher>()
    for (const watcher of [...this.#behind]) {
      if (watcher.isEnded || !watcher.sink.isReady()) continue
      if (watcher.next < source.compactRevision) {
        sometimes('store: a watch ends as compacted')
        this.#end(watcher, compactedError(watcher.next, source.compactRevision))
      } else if (watcher.next > source.revision) {
        this.#becomeSynced(watcher)
      } else {
        waiting.add(watcher)
      }
    }
    while (waiting.size > 0) {
      const cursors = Array.from(waiting, ({ next }) => next)
      const from = cursors.reduce((first, next) => (this.#isTurnOfOldest ? Math.min(first, next) : first))
      this.#isTurnOfOldest = !this.#isTurnOfOldest
      const { batches, next } = yield* this.#scan(from, [...waiting])
      for (const [watcher, { events }] of batches) {
        waiting.delete(watcher)
        this.#advance(watcher, events, next)
      }
      if (this.#shouldYield()) return
    }
  }

  /**
   * Reads revisions starting at `from`, and at least that one. Each of the `candidates` joins the scan when
   * the scan reaches its cursor.
   */
  *#scan(from: number, candidates: readonly StoreWatcher[]): Sliced<Scan> {
    const slice = new Slice()
    const source = this.#source()
    const until = Math.min(source.revision, from + pumpRevisionsMax() - 1)
    const ahead = candidates.filter(({ next }) => next >= from && next <= until)
    ahead.sort((a, b) => a.next - b.next)
    const batches = new Map<StoreWatcher, PendingBatch>()
    let isFull = false
    let next = from
    do {
      const revision = next
      for (let joins = ahead[batches.size]; joins?.next === revision; joins = ahead[batches.size])
        batches.set(joins, { events: [], bytes: 0 })
      for (const change of source.changesAt(revision).changes) {
        const variants = new ChangeEvents(change, () => this.#previousOf(change, revision))
        for (const [watcher, pending] of batches) {
          if (!isInRange(watcher.options.range, change.key) || !variants.isWanted(watcher)) continue
          addTo(pending, variants.eventFor(watcher))
          isFull ||= pending.bytes >= pumpBytesMax()
        }
        if (change.sub > 0 && slice.isSpent(change.record.length + variants.readBytes)) yield
      }
      next += 1
    } while (next <= until && !isFull && !this.#shouldYield())
    return { batches, next }
  }

  #advance(watcher: StoreWatcher, events: readonly OutgoingEvent[], next: number): void {
    // Another watcher of the same scan may have filled or closed the connection.
    if (watcher.isEnded || !watcher.sink.isReady()) return
    // Move it to the back of the queue.
    this.#behind.delete(watcher)
    this.#behind.add(watcher)
    watcher.next = next
    if (events.length > 0) this.#deliver(watcher, { revision: next - 1, events })
    if (next > this.#source().revision && !watcher.isEnded) this.#becomeSynced(watcher)
  }

  #becomeSynced(watcher: StoreWatcher): void {
    const { range } = watcher.options
    watcher.isSynced = true
    this.#behind.delete(watcher)
    if (range.end === `${range.start}\0`) {
      const same = this.#byKey.get(range.start)
      if (same) same.add(watcher)
      else this.#byKey.set(range.start, new Set([watcher]))
    } else {
      this.#byRange.add(watcher)
    }
    if (watcher.isProgressPending) this.#sendProgress(watcher)
  }

  #removeFromIndex(watcher: StoreWatcher): void {
    this.#byRange.delete(watcher)
    const { start } = watcher.options.range
    const same = this.#byKey.get(start)
    if (same?.delete(watcher) && same.size === 0) this.#byKey.delete(start)
  }

  /** Sends a progress notification now if the watcher is synced, or else once it is. */
  requestProgress(watcher: StoreWatcher): void {
    if (watcher.isSynced) this.#sendProgress(watcher)
    else watcher.isProgressPending = true
  }

  #sendProgress(watcher: StoreWatcher): void {
    // A watch that starts in the future has no progress yet (etcd 20221).
    watcher.isProgressPending = this.#revision < watcher.next - 1
    sometimes('store: progress waits for a future start revision', watcher.isProgressPending)
    if (!watcher.isProgressPending) this.#deliver(watcher, { revision: this.#revision, events: [] })
  }

  /** Sends progress to every synced `progressNotify` watcher to which it is due. */
  sendProgress(): void {
    for (const watcher of this.#all) {
      if (!watcher.isSynced) continue
      const { wantsProgress, repeatsProgress } = watcher.options
      const isRepeated = repeatsProgress && !watcher.hasNewEvents && watcher.sink.isReady()
      const isDue = wantsProgress && (isRepeated || watcher.lastSentRevision < this.#revision)
      watcher.hasNewEvents = false
      if (isDue || watcher.isProgressPending) this.#sendProgress(watcher)
    }
  }

  /** Resumes each watcher from its cursor after a snapshot install, or ends it with `compacted`. */
  restart(): void {
    this.#round = undefined
    this.#allFallBehind(this.#revision + 1)
    this.#revision = this.#source().revision
  }

  #allFallBehind(next: number): void {
    for (const watcher of this.#all) if (watcher.isSynced) this.#fallBehind(watcher, next)
  }

  #end(watcher: StoreWatcher, error: StoreError): void {
    this.remove(watcher)
    watcher.sink.end(error)
  }

  /** Ends all watches. */
  endAll(error: StoreError): void {
    for (const watcher of [...this.#all]) this.#end(watcher, error)
  }
}

function compactedError(revision: number, compactRevision: number): StoreError {
  return new StoreError(
    'compacted',
    `revision ${revision} was compacted; history starts at ${compactRevision}`,
    { revision: compactRevision },
  )
}

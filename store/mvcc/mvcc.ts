/**
 * The multi-version key space: which keys exist at which revision, answered from memory; what their values
 * are, read from the backend. One writer, no time, no I/O of its own: records are read through the
 * `RecordSource` handed in and written by whoever calls `commit`.
 *
 * The main revision grows by one with each transaction that changes something; within a transaction the
 * sub-revision counts its records from 0. Revision 1 is the empty store.
 *
 * Compaction at C makes history before C unreadable at once; what has become unreachable is then
 * removed in small steps (`compaction/collector.ts`), which no reader can see.
 *
 * Source: etcd server/storage/mvcc; deviations: the index counts (O(log n) `count`), and no walk of all
 * keys at compaction: superseded records queue up in the order in which they become garbage.
 */
import { assert, defined } from '../../platform/assert.ts'
import { BirthLog } from './birth-log.ts'
import { Garbage } from './garbage.ts'
import { isInRange, type KeyRange } from './key.ts'
import { LeaseKeys } from './lease-keys.ts'
import { OrderedIndex } from './ordered-index.ts'
import {
  encodeRecord,
  keyRecord,
  type RecordWithId,
  type RecordFields,
  type RecordId,
  recordChecksum,
  recordFields,
  recordKeyText,
  sealRecord,
  withoutValue,
} from './record.ts'
import { RecordIdList } from './record-id-list.ts'
import { RevisionTable } from './revision-table.ts'
import { scrambled, SpaceHash } from './space-hash.ts'

/** Reads a stored record, verified. @throws BackendError when it is missing or damaged */
export type RecordSource = (recordId: RecordId) => Uint8Array

/** A record, sealed or about to be, with its key at hand. */
interface KeyRecord extends RecordWithId {
  readonly key: string
}

/** One change of one key, as the change log keeps it: the record is a put, or a tombstone. */
export interface Change extends KeyRecord {
  /** Where the key's record before this change lies; undefined when the key did not exist. */
  readonly previous: RecordId | undefined
}

/** All changes of one revision, in sub-revision order. */
export interface RevisionChanges {
  readonly revision: number
  readonly changes: readonly Change[]
}

export interface RangeQuery {
  readonly range: KeyRange
  /** 0: no limit. */
  readonly limit: number
  /** 0: now. Must lie in [compactRevision, revision]; the caller has checked. */
  readonly revision: number
  readonly isKeysOnly: boolean
  readonly isCountOnly: boolean
  /** The count is not asked for: at an old revision that saves walking the whole range. It is then 0. */
  readonly skipsCount: boolean
  /** Stop after about so many bytes of records (at least one is given); `more` is then true. */
  readonly bytesMax?: number
}

export interface RangeResult {
  readonly records: readonly Uint8Array[]
  readonly more: boolean
  readonly count: number
}

/** A key's newest record but for its value. `version` 0: the key does not exist. */
export interface KeyHead {
  readonly modRevision: number
  readonly createRevision: number
  readonly version: number
  readonly lease: string | undefined
}

const noValue = new Uint8Array(0)

export class Mvcc {
  readonly #index = new OrderedIndex()
  readonly #table = new RevisionTable()
  readonly #read: RecordSource
  readonly #leases = new LeaseKeys()
  readonly #garbage: Garbage
  readonly #hash = new SpaceHash()
  readonly #births = new BirthLog()
  #revision = 1
  #compactRevision = 0
  #survivors: { readonly revision: number; readonly subs: readonly number[] } | undefined
  #sizeBytes = 0
  /** The changes since the last `commit`. All but the last one are sealed. */
  #uncommitted: Change[] = []
  /** The slot of the last of them. */
  #lastSlot = -1

  constructor(read: RecordSource) {
    this.#read = read
    this.#garbage = new Garbage({ index: this.#index, table: this.#table, hash: this.#hash })
  }

  /** The revision of the last change. */
  get revision(): number {
    return this.#revision
  }

  /** History before this revision is gone; 0 when nothing was compacted. */
  get compactRevision(): number {
    return this.#compactRevision
  }

  get liveKeys(): number {
    return this.#index.liveCount
  }

  /** The running hash of what can still be read. */
  get hash(): Pick<SpaceHash, 'at' | 'firstRecent'> {
    return this.#hash
  }

  get garbage(): Garbage {
    return this.#garbage
  }

  /** Bytes of all records ever written here and not yet known to be removed. */
  get sizeBytes(): number {
    return this.#sizeBytes - this.#garbage.removedBytes
  }

  /** The live keys that hang on a lease, in key order. */
  keysOfLease(lease: string): readonly string[] {
    return this.#leases.keysOf(lease)
  }

  /** What a compare looks at: the key's newest record. All zero when the key does not exist. */
  head(key: string): KeyHead {
    const slot = this.#index.find(key)
    const version = slot < 0 ? 0 : this.#table.version(slot)
    if (version === 0) return { modRevision: 0, createRevision: 0, version: 0, lease: undefined }
    return {
      modRevision: this.#table.main(slot),
      createRevision: this.#table.createRevision(slot),
      version,
      lease: this.#leases.leaseOf(key),
    }
  }

  /** The record of a live key now. */
  get(key: string): Uint8Array | undefined {
    const slot = this.#index.find(key)
    return this.#isLive(slot) ? this.readAt(this.#table.newest(slot)) : undefined
  }

  /** A record by its id, also one of the write under way. */
  readAt(recordId: RecordId): Uint8Array {
    const change = recordId.main > this.#revision ? this.#uncommitted[recordId.sub] : undefined
    return change?.record ?? this.#read(recordId)
  }

  range(query: RangeQuery): RangeResult {
    // Within a write the newest state is ahead of `#revision`.
    const isNow = query.revision === 0 || (query.revision === this.#revision && !this.hasUncommitted)
    return isNow ? this.#rangeNow(query) : this.#rangeAt(query)
  }

  #rangeNow(query: RangeQuery): RangeResult {
    const count = this.#index.countLive(query.range)
    if (query.isCountOnly || count === 0) return { records: [], more: false, count }
    const page = new Page(query)
    this.#index.visitLive(query.range, (_key, slot) => {
      if (page.isFull) return false
      page.add(this.#shown(query, slot, this.#table.newest(slot)))
      return true
    })
    return { records: page.records, more: count > page.records.length, count }
  }

  #rangeAt(query: RangeQuery): RangeResult {
    const page = new Page(query)
    const counted = query.skipsCount ? 0 : this.#countAt(query)
    if (query.isCountOnly && counted !== undefined) return { records: [], more: false, count: counted }
    let walked = 0
    this.#index.visitAll(query.range, (_key, slot) => {
      const stored = this.#table.at(slot, query.revision)
      if (stored === undefined || stored.isTombstone) return true
      walked += 1
      if (query.isCountOnly) return true
      if (!page.isFull) page.add(this.#shown(query, slot, stored))
      // One more than the page holds tells that there are more.
      return counted === undefined || walked === page.records.length
    })
    const more = !query.isCountOnly && walked > page.records.length
    return { records: page.records, more, count: counted ?? walked }
  }

  /** A record as the query wants it. Without its value it is known from the index, if it is the newest. */
  #shown(query: RangeQuery, slot: number, stored: RecordId): Uint8Array {
    if (!query.isKeysOnly) return this.readAt(stored)
    const table = this.#table
    if (table.main(slot) !== stored.main) return withoutValue(this.readAt(stored))
    const key = table.keyOf(slot)
    const fields = {
      modRevision: stored.main,
      createRevision: table.createRevision(slot),
      version: table.version(slot),
      lease: this.#leases.leaseOf(key),
      isTombstone: false,
    }
    return keyRecord(fields, key)
  }

  /**
   * The keys of a range at an old revision, from those of now and the births since; undefined: to be walked.
   */
  #countAt({ range, revision }: RangeQuery): number | undefined {
    const count = this.#index.countLive(range)
    const isCounted = (slot: number) => isInRange(range, this.#table.keyOf(slot))
    // Looking at a birth costs about as much as walking a key.
    const growth = this.#births.growthSince(revision, isCounted, Math.max(1_000, count))
    return growth === undefined ? undefined : count - growth
  }

  /** Visits the live keys of a range now, in order, until `visit` gives false. */
  visitLive(range: KeyRange, visit: (key: string) => boolean): void {
    this.#index.visitLive(range, visit)
  }

  /** Live keys of a range now, in order. */
  keysIn(range: KeyRange): readonly string[] {
    const keys: string[] = []
    this.#index.visitLive(range, (key) => {
      keys.push(key)
      return true
    })
    return keys
  }

  /** Where a key's record lay just before `revision`; undefined when the key did not exist then. */
  recordIdBefore(key: string, revision: number): RecordId | undefined {
    const slot = this.#index.find(key)
    const stored = slot < 0 ? undefined : this.#table.at(slot, revision - 1)
    return stored === undefined || stored.isTombstone ? undefined : { main: stored.main, sub: stored.sub }
  }

  /**
   * Puts a key at the next revision. Reads of the newest state see it at once; `commit` ends the revision.
   */
  put(key: string, value: Uint8Array, lease: string | undefined): void {
    const slot = this.#index.find(key)
    const modRevision = this.#revision + 1
    const before = slot < 0 ? 0 : this.#table.version(slot)
    const createRevision = before === 0 ? modRevision : this.#table.createRevision(slot)
    const fields = { modRevision, createRevision, version: before + 1, lease, isTombstone: false }
    this.#change(key, slot, fields, value)
  }

  /** Deletes a key at the next revision; nothing happens when it does not exist. */
  delete(key: string): void {
    const slot = this.#index.find(key)
    if (!this.#isLive(slot)) return
    const modRevision = this.#revision + 1
    const fields = { modRevision, createRevision: 0, version: 0, lease: undefined, isTombstone: true }
    this.#change(key, slot, fields, noValue)
  }

  /** Whether something was put or deleted since the last `commit`. */
  get hasUncommitted(): boolean {
    return this.#uncommitted.length > 0
  }

  /** Ends a transaction. Undefined when it changed nothing: the revision stays. */
  commit(): RevisionChanges | undefined {
    if (!this.hasUncommitted) return undefined
    this.#sealPrevious({ isLast: true })
    const changes = this.#uncommitted
    this.#uncommitted = []
    this.#endRevision(this.#revision + 1)
    return { revision: this.#revision, changes }
  }

  #isLive(slot: number): boolean {
    return slot >= 0 && this.#table.version(slot) > 0
  }

  #change(key: string, slot: number, fields: RecordFields, value: Uint8Array): void {
    if (this.hasUncommitted) this.#sealPrevious({ isLast: false })
    const previous = this.#isLive(slot)
      ? { main: this.#table.main(slot), sub: this.#table.sub(slot) }
      : undefined
    const record = encodeRecord(fields, key, value)
    const change = { main: fields.modRevision, sub: this.#uncommitted.length, key, record, previous }
    this.#lastSlot = this.#addToIndex(change, slot, fields)
    this.#uncommitted.push(change)
  }

  /** A record says whether it ends its revision, so it is sealed by the next change or by `commit`. */
  #sealPrevious({ isLast }: { readonly isLast: boolean }): void {
    const { record, sub } = defined(this.#uncommitted.at(-1), 'the change to seal')
    sealRecord(record, { sub, isLast })
    this.#account(record, this.#lastSlot)
  }

  #endRevision(revision: number): void {
    this.#revision = revision
    this.#hash.endRevision(revision)
  }

  /** Takes a stored record at boot or from a snapshot, in revision order. */
  load({ main, sub }: RecordId, record: Uint8Array): void {
    assert(main >= this.#revision, () => `revision ${main} is loaded after ${this.#revision}`)
    const key = recordKeyText(record)
    const slot = this.#addToIndex({ main, sub, key, record }, this.#index.find(key), recordFields(record))
    this.#account(record, slot)
    this.#endRevision(main)
  }

  /** After all `load`s: the revisions as they were stored. */
  finishLoad(options: { revision: number; compactRevision: number }): void {
    assert(
      options.revision >= this.#revision,
      () => `loaded up to ${this.#revision}, not ${options.revision}`,
    )
    this.#endRevision(options.revision)
    this.compact(options.compactRevision)
  }

  /**
   * Forgets history before `revision`. The caller has checked that it lies in (compactRevision, revision].
   */
  compact(revision: number): void {
    assert(revision <= this.#revision, () => `cannot compact ${revision}, now is ${this.#revision}`)
    this.#compactRevision = Math.max(this.#compactRevision, revision)
    this.#garbage.compactTo(this.#compactRevision)
  }

  /**
   * The sub-revisions of the compact revision whose records are left, in order: those of keys that the same
   * transaction changed again are not, and after a restore from a file there are none.
   */
  get survivingSubs(): readonly number[] {
    const revision = this.#compactRevision
    if (this.#survivors?.revision !== revision)
      this.#survivors = { revision, subs: this.#table.newestOf(revision).toSorted((a, b) => a - b) }
    return this.#survivors.subs
  }

  /** The id of every record held. */
  recordIds(): RecordIdList {
    const list = new RecordIdList(this.#index.size + this.#garbage.pendingCount)
    this.#table.visitEvery((main, sub) => list.add(main, sub))
    list.sort()
    return list
  }

  /** Checks the index's invariants. For tests. */
  check(): void {
    this.#index.check()
  }

  /** `found`: the key's slot in the index, -1 when it is not there. Gives the one that it has now. */
  #addToIndex(change: KeyRecord, found: number, fields: RecordFields): number {
    const { key } = change
    const slot = found < 0 ? this.#table.allocate(key) : found
    const wasLive = this.#table.version(slot) > 0
    if (wasLive) this.#garbage.addPut(slot, fields.modRevision)
    this.#table.advance(slot, change, fields)
    if (found < 0) this.#index.insert(key, slot)
    const isMarkedLive = found < 0 || wasLive
    if (isMarkedLive === fields.isTombstone) this.#index.setLive(key, !fields.isTombstone)
    if (wasLive === fields.isTombstone) this.#births.push(fields.modRevision, slot, !wasLive)
    this.#leases.set(key, fields.lease)
    return slot
  }

  /** Counts the newest record of a slot, which is sealed, in the size and the hash of the key space. */
  #account(record: Uint8Array, slot: number): void {
    const hash = scrambled(recordChecksum(record))
    this.#hash.add(hash)
    this.#table.setHash(slot, hash)
    this.#sizeBytes += record.length
    if (!this.#isLive(slot)) this.#garbage.addTombstone(slot)
  }
}

/** Collects records up to a query's limits. */
class Page {
  readonly records: Uint8Array[] = []
  readonly #query: RangeQuery
  #bytes = 0

  constructor(query: RangeQuery) {
    this.#query = query
  }

  get isFull(): boolean {
    const { limit, bytesMax } = this.#query
    return (limit > 0 && this.records.length >= limit) || (bytesMax !== undefined && this.#bytes >= bytesMax)
  }

  add(record: Uint8Array): void {
    this.records.push(record)
    this.#bytes += record.length
  }
}

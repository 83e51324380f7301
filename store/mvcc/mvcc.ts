/**
 * The multi-version key space. An in-memory index tracks which keys exist at each revision, and values are
 * read from the backend. It has a single writer and does no I/O itself: records are read through a
 * `RecordSource` and written by the caller of `commit`.
 *
 * Each transaction that changes something increments the main revision, and its records get sub-revisions
 * from 0. Revision 1 is the empty store.
 *
 * Compacting at C immediately makes history before C unreadable. `compaction/collector.ts` then removes the
 * unreachable records in small steps, invisibly to readers.
 *
 * Source: etcd server/storage/mvcc. Unlike in etcd, `count` is O(log n), and compaction does not scan all
 * keys, because superseded records are queued in the order in which they become garbage.
 */
import { assert, defined } from '../../lib/platform/assert.ts'
import { CreationLog } from './creation-log.ts'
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

/** Reads and verifies a stored record. @throws BackendError if it is missing or corrupt */
export type RecordSource = (recordId: RecordId) => Uint8Array

/** A record with its decoded key. It may not be sealed yet. */
interface KeyRecord extends RecordWithId {
  readonly key: string
}

/** A change log item: a put or a tombstone for one key. */
export interface RecordChange extends KeyRecord {
  /** The id of the key's previous record; undefined if the key did not exist. */
  readonly previous: RecordId | undefined
}

/** All changes of one revision, in sub-revision order. */
export interface RevisionChanges {
  readonly revision: number
  readonly changes: readonly RecordChange[]
}

export interface RangeQuery {
  readonly range: KeyRange
  /** 0: no limit. */
  readonly limit: number
  /**
   * 0 means the current revision. Otherwise, the caller must ensure that it is in [compactRevision,
   * revision].
   */
  readonly revision: number
  readonly isKeysOnly: boolean
  readonly isCountOnly: boolean
  /** Return a count of 0, which can avoid scanning the whole range at an old revision. */
  readonly skipsCount: boolean
  /** Stop after about this many bytes and set `more`. At least one record is returned. */
  readonly bytesMax?: number
}

export interface RangeResult {
  readonly records: readonly Uint8Array[]
  readonly more: boolean
  readonly count: number
}

/** A key's newest record, without its value. `version` is 0 if the key does not exist. */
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
  readonly #creations = new CreationLog()
  #revision = 1
  #compactRevision = 0
  #survivors: { readonly revision: number; readonly subs: readonly number[] } | undefined
  #sizeBytes = 0
  /** The changes since the last `commit`. All but the last one are sealed. */
  #uncommitted: RecordChange[] = []
  /** The slot of the last uncommitted change. */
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

  /** The running hash of all readable records. */
  get hash(): Pick<SpaceHash, 'at' | 'firstRecent'> {
    return this.#hash
  }

  get garbage(): Garbage {
    return this.#garbage
  }

  /** The total size of the records that have not been removed. */
  get sizeBytes(): number {
    return this.#sizeBytes - this.#garbage.removedBytes
  }

  /** Returns the live keys attached to a lease, in key order. */
  keysOfLease(lease: string): readonly string[] {
    return this.#leases.keysOf(lease)
  }

  /** Returns the fields that compares use. All are zero if the key does not exist. */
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

  /** Returns the current record of a live key. */
  get(key: string): Uint8Array | undefined {
    const slot = this.#index.find(key)
    return this.#isLive(slot) ? this.readAt(this.#table.newest(slot)) : undefined
  }

  /** Reads a record by id, including an uncommitted one. */
  readAt(recordId: RecordId): Uint8Array {
    const change = recordId.main > this.#revision ? this.#uncommitted[recordId.sub] : undefined
    return change?.record ?? this.#read(recordId)
  }

  range(query: RangeQuery): RangeResult {
    // During a write, the newest state is ahead of `#revision`.
    const isNow = query.revision === 0 || (query.revision === this.#revision && !this.hasUncommitted)
    return isNow ? this.#rangeNow(query) : this.#rangeAt(query)
  }

  #rangeNow(query: RangeQuery): RangeResult {
    const count = this.#index.countLive(query.range)
    if (query.isCountOnly || count === 0) return { records: [], more: false, count }
    const page = new Page(query)
    this.#index.visitLive(query.range, (_key, slot) => {
      if (page.isFull) return false
      page.add(this.#resultRecord(query, slot, this.#table.newest(slot)))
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
      if (!page.isFull) page.add(this.#resultRecord(query, slot, stored))
      // Visit one key past the page to find out whether there are more.
      return counted === undefined || walked === page.records.length
    })
    const more = !query.isCountOnly && walked > page.records.length
    return { records: page.records, more, count: counted ?? walked }
  }

  /** Returns the record for a query. A keys-only read of the newest record is served from the index. */
  #resultRecord(query: RangeQuery, slot: number, stored: RecordId): Uint8Array {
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

  /** Counts a range at an old revision using the creation log. Returns undefined if a scan is needed. */
  #countAt({ range, revision }: RangeQuery): number | undefined {
    const count = this.#index.countLive(range)
    const isCounted = (slot: number) => isInRange(range, this.#table.keyOf(slot))
    // Checking one log item costs about as much as scanning one key.
    const growth = this.#creations.growthSince(revision, isCounted, Math.max(1_000, count))
    return growth === undefined ? undefined : count - growth
  }

  /** Visits the live keys in a range, in order, until `visit` returns false. */
  visitLive(
    range: KeyRange,
    visit: (key: string, newest: Record<'modRevision' | 'createRevision' | 'sizeBytes', number>) => boolean,
  ): void {
    const table = this.#table
    this.#index.visitLive(range, (key, slot) =>
      visit(key, {
        modRevision: table.main(slot),
        createRevision: table.createRevision(slot),
        sizeBytes: table.sizeBytes(slot),
      }),
    )
  }

  /** Returns the live keys in a range, in order. */
  keysIn(range: KeyRange): readonly string[] {
    const keys: string[] = []
    this.#index.visitLive(range, (key) => {
      keys.push(key)
      return true
    })
    return keys
  }

  /** Returns the id of the key's record just before `revision`, or undefined if the key did not exist. */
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

  /** Deletes a key at the next revision. Returns the id of the record that it had, if it existed. */
  delete(key: string): RecordId | undefined {
    const slot = this.#index.find(key)
    if (!this.#isLive(slot)) return undefined
    const modRevision = this.#revision + 1
    const fields = { modRevision, createRevision: 0, version: 0, lease: undefined, isTombstone: true }
    this.#change(key, slot, fields, noValue)
    return this.#uncommitted.at(-1)?.previous
  }

  /** Whether something was put or deleted since the last `commit`. */
  get hasUncommitted(): boolean {
    return this.#uncommitted.length > 0
  }

  /** Ends a transaction. If nothing changed, returns undefined and keeps the revision. */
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

  /** A record has a last-in-revision flag, so it cannot be sealed until the next change or `commit`. */
  #sealPrevious({ isLast }: { readonly isLast: boolean }): void {
    const { record, sub } = defined(this.#uncommitted.at(-1), 'the change to seal')
    sealRecord(record, { sub, isLast })
    this.#account(record, this.#lastSlot)
  }

  #endRevision(revision: number): void {
    this.#revision = revision
    this.#hash.endRevision(revision)
  }

  /** Loads a record at startup or from a snapshot. Records must arrive in revision order. */
  load({ main, sub }: RecordId, record: Uint8Array): void {
    assert(main >= this.#revision, () => `revision ${main} is loaded after ${this.#revision}`)
    const key = recordKeyText(record)
    const slot = this.#addToIndex({ main, sub, key, record }, this.#index.find(key), recordFields(record))
    this.#account(record, slot)
    this.#endRevision(main)
  }

  /** Restores the stored revisions after the last `load`. */
  finishLoad(options: { revision: number; compactRevision: number }): void {
    assert(
      options.revision >= this.#revision,
      () => `loaded up to ${this.#revision}, not ${options.revision}`,
    )
    this.#endRevision(options.revision)
    this.compact(options.compactRevision)
  }

  /** Discards history before `revision`, which the caller must ensure is in (compactRevision, revision]. */
  compact(revision: number): void {
    assert(
      revision <= this.#revision,
      () => `cannot compact ${revision}: the current revision is ${this.#revision}`,
    )
    this.#compactRevision = Math.max(this.#compactRevision, revision)
    this.#garbage.compactTo(this.#compactRevision)
  }

  /**
   * The sub-revisions that remain at the compact revision, in order. This excludes records superseded within
   * the same transaction, and is empty after a restore from a snapshot file.
   */
  get survivingSubs(): readonly number[] {
    const revision = this.#compactRevision
    if (this.#survivors?.revision !== revision)
      this.#survivors = { revision, subs: this.#table.newestOf(revision).toSorted((a, b) => a - b) }
    return this.#survivors.subs
  }

  /** Returns the ids of all stored records. */
  recordIds(): RecordIdList {
    const list = new RecordIdList(this.#index.size + this.#garbage.pendingCount)
    this.#table.visitEvery((main, sub) => list.add(main, sub))
    return list
  }

  /** Checks the index's invariants. For tests. */
  check(): void {
    this.#index.check()
  }

  /** `found` is the key's existing slot, or -1. Returns its slot after the change. */
  #addToIndex(change: KeyRecord, found: number, fields: RecordFields): number {
    const { key } = change
    const slot = found < 0 ? this.#table.allocate(key) : found
    const wasLive = this.#table.version(slot) > 0
    if (wasLive) this.#garbage.addPut(slot, fields.modRevision)
    this.#table.advance(slot, change, fields)
    if (found < 0) this.#index.insert(key, slot)
    const isMarkedLive = found < 0 || wasLive
    if (isMarkedLive === fields.isTombstone) this.#index.setLive(key, !fields.isTombstone)
    if (wasLive === fields.isTombstone) this.#creations.push(fields.modRevision, slot, !wasLive)
    this.#leases.set(key, fields.lease)
    return slot
  }

  /** Adds a slot's newest record, which must be sealed, to the key space's size and hash. */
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

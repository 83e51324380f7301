/**
 * Hand-written encoders for the responses on the hot path. Each value is copied once, from its stored record
 * into the response, with no object allocated per key. All other messages use the generic tables. See
 * docs/decisions/etcd-api.md for the benefit.
 *
 * `ProtoWriter` writes backwards, so fields are written in descending order.
 */
import { Slice, type Sliced } from '../../../lib/platform/async/slices.ts'
import type { ResponseHeader } from '../../etcd-protocol/header.ts'
import type { Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import { ProtoWriter } from '../../../lib/platform/encoding/protobuf/writer.ts'
import { isTombstone } from '../../mvcc/record.ts'
import type { OperationOutcome, TxnOutcome } from '../../txn/txn.ts'
import type { OutgoingEvent } from '../../watch/watch-hub.ts'

/** A tag is the field number × 8, plus 2 for a length-delimited field or 0 for a varint. */
const bytesTag = (number: number) => number * 8 + 2
const numberTag = (number: number) => number * 8
const kvsTag = bytesTag(2)
const prevKvsTag = bytesTag(3)
const eventsTag = bytesTag(11)

/** Offsets in a record, see `mvcc/record`. */
const modAt = 6
const createAt = 14
const versionAt = 22
const leaseAt = 30
const keyLengthAt = 38
const headerBytes = 42
/** The most that an encoded KeyValue can exceed its record in size. */
const overheadBytes = 24
const slabBytes = 16 * 1024

export interface RangePage {
  readonly records: readonly Uint8Array[]
  readonly more: boolean
  readonly count: number
}

export interface EventsOf {
  /** 16 hex digits. */
  readonly watchId: string
  readonly revision: number
  readonly events: readonly OutgoingEvent[]
  /** More fragments of the same response follow. */
  readonly isFragment: boolean
}

export class Replies {
  #writer = new ProtoWriter(slabBytes)
  readonly #ids: Uint8Array
  readonly #self: { readonly clusterId: string; readonly memberId: string }
  readonly #term: () => number

  constructor(options: {
    readonly clusterId: string
    readonly memberId: string
    readonly term: () => number
  }) {
    this.#self = { clusterId: options.clusterId, memberId: options.memberId }
    this.#term = options.term
    this.#writer.id(options.memberId)
    this.#writer.byte(numberTag(2))
    this.#writer.id(options.clusterId)
    this.#writer.byte(numberTag(1))
    this.#ids = this.#writer.finish().slice()
  }

  /** Returns the header for responses that use the generic encoder. */
  header(revision: number): Written<typeof ResponseHeader> {
    return { ...this.#self, revision, raftTerm: this.#term() }
  }

  #header(revision: number): void {
    const writer = this.#writer
    const before = writer.length
    writer.varint(this.#term())
    writer.byte(numberTag(4))
    this.#number(3, revision)
    writer.raw(this.#ids)
    this.#close(before, bytesTag(1))
  }

  /** Writes the header of a nested transaction result, which has only the revision. */
  #innerHeader(revision: number): void {
    const before = this.#writer.length
    this.#number(3, revision)
    this.#close(before, bytesTag(1))
  }

  #number(number: number, value: number): void {
    if (value === 0) return
    this.#writer.signed(value)
    this.#writer.byte(numberTag(number))
  }

  #flag(number: number, value: boolean): void {
    if (!value) return
    this.#writer.byte(1)
    this.#writer.byte(numberTag(number))
  }

  /** Writes the length and tag of the nested message written since `before`. */
  #close(before: number, tag: number): void {
    this.#writer.varint(this.#writer.length - before)
    this.#writer.byte(tag)
  }

  #record(record: Uint8Array, tag: number): void {
    const writer = this.#writer
    const before = writer.length
    const view = new DataView(record.buffer, record.byteOffset, record.byteLength)
    const keyEnd = headerBytes + view.getUint32(keyLengthAt)
    const leaseHigh = view.getUint32(leaseAt)
    const leaseLow = view.getUint32(leaseAt + 4)
    if (leaseHigh !== 0 || leaseLow !== 0) {
      writer.varint64(leaseHigh, leaseLow)
      writer.byte(numberTag(6))
    }
    if (record.length > keyEnd) {
      writer.bytes(record.subarray(keyEnd))
      writer.byte(bytesTag(5))
    }
    this.#number(4, view.getFloat64(versionAt))
    this.#number(3, view.getFloat64(modAt))
    this.#number(2, view.getFloat64(createAt))
    writer.bytes(record.subarray(headerBytes, keyEnd))
    writer.byte(bytesTag(1))
    this.#close(before, tag)
  }

  *#records(records: readonly Uint8Array[], tag: number): Sliced {
    const slice = new Slice()
    this.#writer.reserve(sizeOf(records) + 64)
    for (let at = records.length - 1; at >= 0; at -= 1) {
      const record = records[at]
      if (record !== undefined) this.#record(record, tag)
      if (at > 0 && slice.isSpent(record?.length)) yield* this.#pause()
    }
  }

  /** Yields partway through a response. Responses that are encoded meanwhile get another writer. */
  *#pause(): Sliced {
    const own = this.#writer
    this.#writer = new ProtoWriter(slabBytes)
    yield
    this.#writer = own
  }

  put(revision: number, previous: Uint8Array | undefined): Uint8Array {
    if (previous) this.#record(previous, kvsTag)
    this.#header(revision)
    return this.#writer.finish()
  }

  *deleteRange(revision: number, deleted: number, previous: readonly Uint8Array[]): Sliced<Uint8Array> {
    yield* this.#records(previous, prevKvsTag)
    this.#number(2, deleted)
    this.#header(revision)
    return this.#writer.finish()
  }

  *range(revision: number, page: RangePage): Sliced<Uint8Array> {
    yield* this.#page(page)
    this.#header(revision)
    return this.#writer.finish()
  }

  *#page({ records, more, count }: RangePage): Sliced {
    this.#number(4, count)
    this.#flag(3, more)
    yield* this.#records(records, kvsTag)
  }

  /** Encodes one page of a streamed range. Only the last page has the header, count and `more`. */
  *streamed(
    records: readonly Uint8Array[],
    last?: { revision: number; more: boolean; count: number },
  ): Sliced<Uint8Array> {
    const before = this.#writer.length
    yield* this.#page({ records, more: last?.more ?? false, count: last?.count ?? 0 })
    if (last) this.#header(last.revision)
    this.#close(before, bytesTag(1))
    return this.#writer.finish()
  }

  *txn(outcome: TxnOutcome): Sliced<Uint8Array> {
    const before = outcome.hasChanged ? outcome.revision - 1 : outcome.revision
    yield* this.#results(outcome.results, revisionsOf(outcome.results, { before, now: before }))
    this.#flag(2, outcome.succeeded)
    this.#header(outcome.revision)
    return this.#writer.finish()
  }

  *#results(results: readonly OperationOutcome[], revisions: readonly ResultRevision[]): Sliced {
    for (let at = results.length - 1; at >= 0; at -= 1) {
      const result = results[at]
      const revision = revisions[at]
      if (result === undefined || revision === undefined) continue
      const before = this.#writer.length
      yield* this.#result(result, revision)
      this.#close(before, bytesTag(3))
    }
  }

  *#result(result: OperationOutcome, revision: ResultRevision): Sliced {
    const before = this.#writer.length
    switch (result.type) {
      case 'put':
        if (result.previous) this.#record(result.previous, kvsTag)
        this.#innerHeader(revision.at)
        return this.#close(before, bytesTag(2))
      case 'delete':
        yield* this.#records(result.previous, prevKvsTag)
        this.#number(2, result.deleted)
        this.#innerHeader(revision.at)
        return this.#close(before, bytesTag(3))
      case 'range':
        yield* this.#page(result)
        this.#innerHeader(revision.at)
        return this.#close(before, bytesTag(1))
      case 'txn':
        yield* this.#results(result.results, revision.nested)
        this.#flag(2, result.succeeded)
        this.#innerHeader(0)
        return this.#close(before, bytesTag(4))
    }
  }

  *events({ watchId, revision, events, isFragment }: EventsOf): Sliced<Uint8Array> {
    const writer = this.#writer
    const slice = new Slice()
    writer.reserve(sizeOfEvents(events) + 64)
    for (let at = events.length - 1; at >= 0; at -= 1) {
      const event = events[at]
      if (event === undefined) continue
      this.#event(event)
      if (at > 0 && slice.isSpent(sizeOfEvent(event))) yield* this.#pause()
    }
    this.#flag(7, isFragment)
    if (watchId !== noId) {
      writer.id(watchId)
      writer.byte(numberTag(2))
    }
    this.#header(revision)
    return writer.finish()
  }

  /** Caches the encoding of an event that is sent to several watchers. */
  #event(event: OutgoingEvent): void {
    const { encoded } = event
    if (encoded instanceof Uint8Array) {
      this.#writer.raw(encoded)
      return
    }
    const before = this.#writer.length
    this.#freshEvent(event)
    event.encoded = encoded === 'once' ? this.#writer.copyOfLast(this.#writer.length - before) : 'once'
  }

  #freshEvent({ record, previous }: OutgoingEvent): void {
    const before = this.#writer.length
    if (previous) this.#record(previous, bytesTag(3))
    this.#record(record, bytesTag(2))
    this.#flag(1, isTombstone(record))
    this.#close(before, eventsTag)
  }
}

/** The header revision of an operation's result and of its nested results. */
interface ResultRevision {
  readonly at: number
  readonly nested: readonly ResultRevision[]
}

/**
 * As in etcd, results before the transaction's first change have the old revision, and the rest the new one.
 */
function revisionsOf(
  results: readonly OperationOutcome[],
  count: { readonly before: number; now: number },
): readonly ResultRevision[] {
  return results.map((result) => {
    if (result.type === 'txn') return { at: 0, nested: revisionsOf(result.results, count) }
    if (result.type === 'put' || (result.type === 'delete' && result.deleted > 0))
      count.now = count.before + 1
    return { at: count.now, nested: [] }
  })
}

function sizeOf(records: readonly Uint8Array[]): number {
  let bytes = 0
  for (const record of records) bytes += record.length + overheadBytes
  return bytes
}

/** Estimates an event's encoded size. */
export function sizeOfEvent({ record, previous }: OutgoingEvent): number {
  return record.length + (previous?.length ?? 0) + 2 * overheadBytes
}

function sizeOfEvents(events: readonly OutgoingEvent[]): number {
  let bytes = 0
  for (const event of events) bytes += sizeOfEvent(event)
  return bytes
}

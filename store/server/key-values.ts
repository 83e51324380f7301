/**
 * Ranges and transactions. A page of a range is read at once. A whole range is read page by page at one
 * revision, with other events in between, so that a hundred thousand keys do not block the event loop.
 */
import type { Caller } from '../auth/actions.ts'
import { StoreError, type TxnRequest } from '../client/store-client.ts'
import { commandAs } from '../machine/command.ts'
import { fromKeyText } from '../mvcc/key.ts'
import type { RangeResult } from '../mvcc/mvcc.ts'
import { recordKeyText } from '../mvcc/record.ts'
import { arrangeRange, checkRevision, readRange } from '../txn/read-range.ts'
import { checkTxnReads, readTxn, type TxnOutcome } from '../txn/txn.ts'
import { encodeTxn, isSortedOrFiltered, type PagedRange } from '../txn/txn-codec.ts'
import { checkRange, checkRequestSize, checkTxn, hasPut, isReadOnly, txnLimitsOf } from '../txn/validate.ts'
import type { AlarmOperations } from './alarms.ts'
import type { Answer, Applied, NotLeader } from './answer.ts'
import type { ReplicaWith } from './replica.ts'
import type { Space } from './space.ts'

export type RangeAnswer = RangeResult & { readonly revision: number }

/** `isWhole`: no pages, all that was asked for (etcd's unary Range). */
export type ServiceRange = PagedRange & { readonly isWhole?: boolean }

/** How a transaction is carried out, beside what it says. */
export interface TxnOptions {
  /** Whose write it is: checked when it is applied. */
  readonly caller?: Caller | undefined
  /** If it only reads, it may do so from this member's state as that is. */
  readonly isSerializable?: boolean
}

export interface KeyValueLimits {
  /** One page of a range at most, in bytes and in keys: a page must not hold up the event loop. */
  readonly pageBytesMax: number
  readonly pageKeysMax: number
  /** A whole range is refused beyond so many bytes. */
  readonly wholeBytesMax: number
  /** What one transaction may read. It is read in one iteration of the event loop. */
  readonly txnReadBytesMax: number
  /** etcd's `--max-txn-ops` and `--max-request-bytes`. */
  readonly txnOperationsMax: number
  readonly requestBytesMax: number
}

/** Compactions that may overtake a whole range before it is read in one go. */
const restartsMax = 3

export type KeyValueReplica = ReplicaWith<'propose' | 'read' | 'continueRead' | 'guard' | 'mayServe'>

interface KeyValueOptions {
  readonly space: Space
  readonly alarms: Pick<AlarmOperations, 'raiseNoSpace'>
  readonly limits: KeyValueLimits
}

export class KeyValueOperations {
  readonly #replica: KeyValueReplica
  readonly #space: Space
  readonly #alarms: KeyValueOptions['alarms']
  readonly #limits: KeyValueLimits

  constructor(replica: KeyValueReplica, options: KeyValueOptions) {
    this.#replica = replica
    this.#space = options.space
    this.#alarms = options.alarms
    this.#limits = options.limits
  }

  range(request: ServiceRange, answer: Answer<RangeAnswer>): void {
    if (!this.#replica.mayServe(answer)) return
    const isSerializable = request.serializable ?? false
    if (!request.isWhole && !isSortedOrFiltered(request)) {
      this.#replica.read(isSerializable, answer, () => this.#page(request))
      return
    }
    const whole: Whole = { request, records: [], sizeBytes: 0, restarts: 0, answer }
    this.#replica.read(
      isSerializable,
      (page) => this.#gather(whole, page),
      () => this.#page(plainOf(request)),
    )
  }

  /** @throws Refusal `key-not-provided`, `compacted`, `future-revision` */
  #page(request: PagedRange): RangeAnswer {
    const { mvcc } = this.#replica.machine.state
    const { pageKeysMax, pageBytesMax } = this.#limits
    checkRange(request)
    checkRevision(mvcc, request.revision ?? 0)
    const limit = Math.min(request.limit || pageKeysMax, pageKeysMax)
    return { revision: mvcc.revision, ...readRange(mvcc, { ...request, limit }, pageBytesMax) }
  }

  #gather(whole: Whole, page: Parameters<Answer<RangeAnswer>>[0]): void {
    const { request, records } = whole
    if (page instanceof Error) {
      this.#overtaken(whole, page)
      return
    }
    whole.first ??= page
    for (const record of page.records) {
      records.push(record)
      whole.sizeBytes += record.length
    }
    const last = page.records[page.records.length - 1]
    const limit = isSortedOrFiltered(request) ? 0 : (request.limit ?? 0)
    if (whole.sizeBytes > this.#limits.wholeBytesMax) {
      const text = `the range has more than ${this.#limits.wholeBytesMax} bytes: ask with a limit, page by page`
      whole.answer(new StoreError('too-many-requests', text))
    } else if (!page.more || last === undefined || (limit > 0 && records.length >= limit)) {
      whole.answer(wholeAnswer(whole))
    } else {
      this.#next(whole, last)
    }
  }

  #next(whole: Whole, last: Uint8Array): void {
    const { request, records, first } = whole
    const key = fromKeyText(`${recordKeyText(last)}\0`)
    const revision = request.revision || (first?.revision ?? 0)
    const left = isSortedOrFiltered(request) || !request.limit ? 0 : request.limit - records.length
    const page = { ...plainOf(request), key, revision, limit: left, skipsCount: true }
    this.#replica.continueRead(
      (result) => this.#gather(whole, result),
      () => this.#page(page),
    )
  }

  /**
   * A compaction went past the revision that a range of "now" was being read at: once more, from the start.
   */
  #overtaken(whole: Whole, error: StoreError | NotLeader): void {
    const { request, first, restarts } = whole
    const mayRestart = first !== undefined && !request.revision && error.code === 'compacted'
    if (!mayRestart || restarts >= restartsMax) {
      whole.answer(error)
      return
    }
    const fresh: Whole = { request, records: [], sizeBytes: 0, restarts: restarts + 1, answer: whole.answer }
    this.#replica.read(
      true,
      (page) => this.#gather(fresh, page),
      () => this.#page(plainOf(request)),
    )
  }

  /** Every write of a key comes through here: a put is a transaction of one operation. */
  txn(request: TxnRequest, answer: Answer<TxnOutcome>, options?: TxnOptions): void {
    if (!this.#replica.mayServe(answer)) return
    const bytes = this.#replica.guard(() => this.#admit(request))
    if (bytes instanceof StoreError) {
      // As in etcd, a client that is refused for lack of space finds the alarm.
      if (bytes.code === 'no-space') this.#alarms.raiseNoSpace(() => answer(bytes))
      else answer(bytes)
    } else if (isReadOnly(request)) {
      this.#replica.read(options?.isSerializable ?? false, answer, () =>
        readTxn(this.#replica.machine.state.mvcc, request, this.#limits.txnReadBytesMax),
      )
    } else {
      this.#replica.propose(
        commandAs(options?.caller, { kind: 'txn', request: bytes }),
        answerWithTxn(answer),
      )
    }
  }

  /**
   * Checks a request and encodes it anew, which drops unknown fields. A deeply nested one might decode here,
   * yet overflow the stack of another member that applies the entry.
   * @throws StoreError for what must not enter the log
   */
  #admit(request: TxnRequest): Uint8Array {
    const { requestBytesMax, txnOperationsMax } = this.#limits
    checkTxn(request, txnLimitsOf(txnOperationsMax))
    const bytes = encodeTxn(request)
    checkRequestSize(bytes.length, requestBytesMax)
    if (hasPut(request)) this.#space.check(bytes.length)
    if (!isReadOnly(request))
      checkTxnReads(this.#replica.machine.state.mvcc, request, this.#limits.txnReadBytesMax)
    return bytes
  }
}

/** A range of many pages, as far as it has been read. */
interface Whole {
  readonly request: ServiceRange
  readonly records: Uint8Array[]
  readonly restarts: number
  readonly answer: Answer<RangeAnswer>
  first?: RangeAnswer
  sizeBytes: number
}

function answerWithTxn(answer: Answer<TxnOutcome>): Answer<Applied> {
  return (result) => {
    if (result instanceof Error) answer(result)
    else answer(result.txn ?? new StoreError('closed', 'a transaction came to no result'))
  }
}

function wholeAnswer({ request, records, first }: Whole): RangeAnswer {
  const { revision, count } = first ?? { revision: 0, count: 0 }
  const isCut = !request.countOnly && count > records.length
  if (!isSortedOrFiltered(request)) return { revision, records, count, more: isCut }
  return { revision, ...arrangeRange(request, { records, count, more: false }) }
}

/** The pages that a whole range is read in: what sorts, bounds and cuts is done to all of them together. */
function plainOf(request: ServiceRange): PagedRange {
  if (!isSortedOrFiltered(request)) return request
  const { key, rangeEnd, revision, countOnly } = request
  return {
    key,
    ...(rangeEnd && { rangeEnd }),
    ...(revision && { revision }),
    ...(countOnly && { countOnly }),
  }
}

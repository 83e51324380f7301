/**
 * Ranges and transactions. A single page is read synchronously. An unpaginated range is read page by page at
 * one revision, yielding in between, so that a large range does not block the event loop.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { runSliced, sliceBytes, type Sliced } from '../../lib/platform/async/slices.ts'
import type { RaftNode } from '../../raft/raft-node.ts'
import type { Caller } from '../auth/actions.ts'
import { StoreError, type TxnRequest } from '../client/store-client.ts'
import { commandAs } from '../machine/command.ts'
import { fromKeyText } from '../mvcc/key.ts'
import type { Mvcc, RangeResult } from '../mvcc/mvcc.ts'
import { recordKeyText } from '../mvcc/record.ts'
import { checkTxnReads, isLongScan } from '../txn/read-cost.ts'
import { arrangeRange, checkRevision, pageRequestOf, readRange } from '../txn/read-range.ts'
import { readTxn, type TxnOutcome } from '../txn/txn.ts'
import { encodeTxn, isSortedOrFiltered, type PagedRange } from '../txn/txn-codec.ts'
import {
  checkRangeRequest,
  checkRequestSize,
  checkTxn,
  hasPut,
  isReadOnly,
  txnLimitsOf,
} from '../txn/validate.ts'
import type { AlarmOperations } from './alarms.ts'
import type { Responder, NotLeader } from './responder.ts'
import type { ReplicaWith } from './replica.ts'
import type { StorageQuota } from './space.ts'

export type RangeOutcome = RangeResult & { readonly revision: number }

export type ServiceRange = PagedRange & {
  /** Returns the entire range in one response, like etcd's unary Range. */
  readonly isWhole?: boolean
  /** Once this is set, no further page is read. */
  readonly isCancelled?: boolean
}

export interface TxnOptions {
  /** The user to authorize at apply time. */
  readonly caller?: Caller | undefined
  /** Allows a read-only transaction to use this member's possibly stale state. */
  readonly isSerializable?: boolean
}

export interface KeyValueLimits {
  /** Page limits in bytes and keys, which bound how long a read blocks the event loop. */
  readonly pageBytesMax: number
  readonly pageKeysMax: number
  /** An unpaginated range larger than this is rejected. */
  readonly wholeBytesMax: number
  /** The most bytes that one transaction may read. */
  readonly txnReadBytesMax: number
  /** etcd's `--max-txn-ops` and `--max-request-bytes`. */
  readonly txnOperationsMax: number
  readonly requestBytesMax: number
}

/** After this many restarts due to compaction, an unpaginated range is read without yielding. */
const restartsMax = 3

export type KeyValueReplica = ReplicaWith<'propose' | 'read' | 'continueRead' | 'guard' | 'mayServe'>

interface KeyValueOptions {
  readonly clock: Clock
  readonly bulkWork: RaftNode['bulkWork']
  readonly space: StorageQuota
  readonly alarms: Pick<AlarmOperations, 'raiseNoSpace'>
  readonly limits: KeyValueLimits
}

export class KeyValueOperations {
  readonly #replica: KeyValueReplica
  readonly #clock: Clock
  readonly #bulkWork: RaftNode['bulkWork']
  readonly #space: StorageQuota
  readonly #alarms: KeyValueOptions['alarms']
  readonly #limits: KeyValueLimits

  constructor(replica: KeyValueReplica, options: KeyValueOptions) {
    this.#replica = replica
    this.#clock = options.clock
    this.#bulkWork = options.bulkWork
    this.#space = options.space
    this.#alarms = options.alarms
    this.#limits = options.limits
  }

  range(request: ServiceRange, respond: Responder<RangeOutcome>): void {
    if (!this.#replica.mayServe(respond)) return
    const isSerializable = request.serializable ?? false
    if (!request.isWhole && !isSortedOrFiltered(request)) {
      this.#replica.read(isSerializable, respond, () => this.#page(request))
      return
    }
    const whole: Whole = { request, records: [], sizeBytes: 0, restarts: 0, respond }
    this.#replica.read(
      isSerializable,
      (page) => this.#collectPages(whole, page),
      () => this.#page(pageRequestOf(request)),
    )
  }

  /** @throws Refusal `key-not-provided`, `compacted`, `future-revision` */
  #page(request: PagedRange): RangeOutcome {
    const { mvcc } = this.#replica.machine.state
    const { pageKeysMax, pageBytesMax } = this.#limits
    checkRangeRequest(request)
    checkRevision(mvcc, request.revision ?? 0)
    const limit = Math.min(request.limit || pageKeysMax, pageKeysMax)
    const page = readRange(mvcc, { ...request, limit }, pageBytesMax)
    if (page.more) this.#bulkWork.add(page.records.reduce((bytes, { length }) => bytes + length, 0))
    return { revision: mvcc.revision, ...page }
  }

  #collectPages(whole: Whole, page: Parameters<Responder<RangeOutcome>>[0]): void {
    const { request, records } = whole
    if (page instanceof Error) {
      this.#restartIfCompacted(whole, page)
      return
    }
    whole.first ??= page
    for (const record of page.records) {
      records.push(record)
      whole.sizeBytes += record.length
    }
    const last = page.records[page.records.length - 1]
    const limit = isSortedOrFiltered(request) ? 0 : (request.limit ?? 0)
    if (request.isCancelled) {
      whole.respond(new StoreError('closed', 'the client cancelled the read'))
    } else if (whole.sizeBytes > this.#limits.wholeBytesMax) {
      const text = `the range has more than ${this.#limits.wholeBytesMax} bytes: set a limit and read it in pages`
      whole.respond(new StoreError('too-many-requests', text))
    } else if (!page.more || last === undefined || (limit > 0 && records.length >= limit)) {
      runSliced(this.#clock, combinedResult(whole), whole.respond)
    } else {
      this.#next(whole, last)
    }
  }

  #next(whole: Whole, last: Uint8Array): void {
    const { request, records, first } = whole
    sometimes('store: a range is read in several pages')
    const key = fromKeyText(`${recordKeyText(last)}\0`)
    const revision = request.revision || (first?.revision ?? 0)
    const left = isSortedOrFiltered(request) || !request.limit ? 0 : request.limit - records.length
    const page = { ...pageRequestOf(request), key, revision, limit: left, skipsCount: true }
    this.#replica.continueRead(
      (result) => this.#collectPages(whole, result),
      () => this.#page(page),
    )
  }

  /** Restarts a read of the current revision if that revision was compacted between pages. */
  #restartIfCompacted(whole: Whole, error: StoreError | NotLeader): void {
    const { request, first, restarts } = whole
    const mayRestart = first !== undefined && !request.revision && error.code === 'compacted'
    if (!mayRestart || restarts >= restartsMax) {
      whole.respond(error)
      return
    }
    const fresh: Whole = {
      request,
      records: [],
      sizeBytes: 0,
      restarts: restarts + 1,
      respond: whole.respond,
    }
    this.#replica.read(
      true,
      (page) => this.#collectPages(fresh, page),
      () => this.#page(pageRequestOf(request)),
    )
  }

  /** Handles every key write. A put is a transaction with one operation. */
  txn(request: TxnRequest, respond: Responder<TxnOutcome>, options?: TxnOptions): void {
    if (!this.#replica.mayServe(respond)) return
    const bytes = this.#replica.guard(() => this.#admit(request))
    if (bytes instanceof StoreError) {
      // As in etcd, raise the alarm before the client sees the error.
      if (bytes.code === 'no-space') this.#alarms.raiseNoSpace(() => respond(bytes))
      else respond(bytes)
    } else if (bytes === undefined) {
      this.#replica.read(options?.isSerializable ?? false, respond, () =>
        readTxn(this.#replica.machine.state.mvcc, request, this.#limits.txnReadBytesMax),
      )
    } else {
      this.#replica.propose(commandAs(options?.caller, { kind: 'txn', request: bytes }), (result) => {
        if (result instanceof Error) respond(result)
        else if (result.txn?.rest) this.#complete(result.txn, this.#replica.machine.state.mvcc, respond)
        else respond(result.txn ?? new StoreError('closed', 'a transaction returned no result'))
      })
    }
  }

  /**
   * Reads the remaining previous values of a large deletion, then responds. The write has happened, so no
   * error may suggest that it can be repeated.
   */
  #complete(outcome: TxnOutcome, mvcc: Mvcc, respond: Responder<TxnOutcome>): void {
    this.#replica.continueRead(
      (isDone) => {
        if (isDone === true) respond(outcome)
        else if (isDone === false) this.#complete(outcome, mvcc, respond)
        else
          respond(
            new StoreError(
              'unknown-outcome',
              'the keys were deleted, but their previous values could not be read',
            ),
          )
      },
      () => {
        this.#bulkWork.add(sliceBytes())
        const isReadable =
          mvcc === this.#replica.machine.state.mvcc && mvcc.compactRevision < outcome.revision
        return isReadable ? outcome.rest?.next().done : undefined
      },
    )
  }

  /**
   * Validates and re-encodes a request, dropping unknown fields. A deeply nested unknown field might decode
   * here but overflow the stack of another member that applies the entry.
   * @returns undefined for a read that need not enter the log
   * @throws StoreError if the request must not enter the log
   */
  #admit(request: TxnRequest): Uint8Array | undefined {
    const { requestBytesMax, txnOperationsMax } = this.#limits
    checkTxn(request, txnLimitsOf(txnOperationsMax))
    const bytes = encodeTxn(request)
    checkRequestSize(bytes.length, requestBytesMax)
    if (hasPut(request)) this.#space.check(bytes.length)
    const { mvcc } = this.#replica.machine.state
    // A long read goes through the log too, because only `apply` keeps the state unchanged between turns.
    if (isReadOnly(request) && !isLongScan(mvcc, request)) return undefined
    checkTxnReads(mvcc, request, this.#limits.txnReadBytesMax)
    return bytes
  }
}

/** The progress of an unpaginated range. */
interface Whole {
  readonly request: ServiceRange
  readonly records: Uint8Array[]
  readonly restarts: number
  readonly respond: Responder<RangeOutcome>
  first?: RangeOutcome
  sizeBytes: number
}

function* combinedResult({ request, records, first }: Whole): Sliced<RangeOutcome> {
  const { revision, count } = first ?? { revision: 0, count: 0 }
  const isCut = !request.countOnly && count > records.length
  if (!isSortedOrFiltered(request)) return { revision, records, count, more: isCut }
  return { revision, ...(yield* arrangeRange(request, { records, count, more: false })) }
}

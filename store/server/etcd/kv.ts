/**
 * The gRPC KV service. Put and DeleteRange run as single-operation transactions. RangeStream sends a range in
 * pages, all at the first page's revision.
 */
import { grpcCodes } from '../../../lib/platform/grpc.ts'
import { complete, runSliced, type Sliced } from '../../../lib/platform/async/slices.ts'
import { type TxnOperation, StoreError, type TxnRequest } from '../../client/store-client.ts'
import { HeaderOnly } from '../../etcd-protocol/header.ts'
import * as kv from '../../etcd-protocol/kv.ts'
import { recordKey } from '../../mvcc/record.ts'
import type { OperationOutcome } from '../../txn/txn.ts'
import { NotLeader } from '../responder.ts'
import type { RangeOutcome, ServiceRange } from '../key-values.ts'
import { type CallHandler, type EtcdContext, type GrpcReply, unary } from './calls.ts'
import { EtcdRefusal, notForLearner, grpcStatusOf } from './errors.ts'
import { clampCount, toDelete, toPut, fromEtcdRangeRequest, toTxn } from './model.ts'

/** A range stream pauses while more than this is unsent. */
const streamHighWaterBytes = 1024 * 1024

/**
 * A generous decoding limit that rejects huge transactions before they block the event loop for seconds. The
 * service enforces the exact operation limit afterwards.
 */
const messagesPerOperation = 32
const operationsLeast = 2048

export function kvMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  return {
    Range: unary(context, (message, reply) => range(context, message, reply)),
    RangeStream: unary(context, (message, reply) => rangeStream(context, message, reply)),
    Put: unary(context, (message, reply) => {
      writeOne(reply, toPut(kv.PutRequest.decode(message)), (result, revision) =>
        reply.send(context.replies.put(revision, result.type === 'put' ? result.previous : undefined)),
      )
    }),
    DeleteRange: unary(context, (message, reply) => {
      writeOne(reply, toDelete(kv.DeleteRangeRequest.decode(message)), (result, revision) =>
        sendSliced(
          context,
          reply,
          result.type === 'delete'
            ? context.replies.deleteRange(revision, result.deleted, result.previous)
            : context.replies.deleteRange(revision, 0, []),
        ),
      )
    }),
    Txn: unary(context, (message, reply) => {
      const nestedMax =
        messagesPerOperation * Math.max(context.service.limits.txnOperationsMax, operationsLeast)
      const request = toTxn(kv.EtcdTxnRequest.decode(message, nestedMax))
      reply.operations.kv.txn(
        request,
        reply.onResult((outcome) => sendSliced(context, reply, context.replies.txn(outcome))),
        { isSerializable: isSerializable(request) },
      )
    }),
    Compact: unary(context, (message, reply) => compact(context, message, reply)),
  }
}

/** Whether a transaction contains only serializable reads. Source: etcd txn.go `IsTxnSerializable`. */
function isSerializable({ success, failure }: TxnRequest): boolean {
  const mayBeStale = (each: TxnOperation) => each.type === 'range' && each.serializable === true
  return success.length + failure.length > 0 && success.every(mayBeStale) && failure.every(mayBeStale)
}

/** Runs a put or a delete as a transaction of one operation, and replies with its result. */
function writeOne(
  reply: GrpcReply,
  operation: TxnOperation,
  send: (result: OperationOutcome, revision: number) => void,
): void {
  const request: TxnRequest = { compare: [], success: [operation], failure: [] }
  reply.operations.kv.txn(
    request,
    reply.onResult(({ results, revision }) => {
      const [result] = results
      if (result) send(result, revision)
      else reply.fail(new StoreError('closed', 'a write returned no result'))
    }),
  )
}

function sendSliced({ clock }: EtcdContext, reply: GrpcReply, encoding: Sliced<Uint8Array>): void {
  runSliced(clock, encoding, (message) => reply.send(message))
}

function range(context: EtcdContext, message: Uint8Array, reply: GrpcReply): void {
  const { service, replies } = context
  const request = Object.assign(fromEtcdRangeRequest(kv.EtcdRangeRequest.decode(message)), {
    isCancelled: false,
  })
  if (!request.serializable && service.replica.isLearner) throw new EtcdRefusal(notForLearner)
  reply.call.onCancel = () => {
    request.isCancelled = true
  }
  reply.operations.kv.range(
    request,
    reply.onResult((response) => sendSliced(context, reply, replies.range(response.revision, response))),
  )
}

function rangeStream(context: EtcdContext, message: Uint8Array, reply: GrpcReply): void {
  const { call, operations } = reply
  const request = fromEtcdRangeRequest(kv.EtcdRangeRequest.decode(message))
  const isPlain = request.sort === undefined && !request.minModRevision && !request.maxModRevision
  if (!isPlain || request.minCreateRevision || request.maxCreateRevision) {
    reply.refuse({
      code: grpcCodes.unimplemented,
      message: 'etcdserver: range stream does not support sorting or filtering',
    })
    return
  }
  let isEnded = false
  let onReady: (() => void) | undefined
  call.onCancel = () => {
    isEnded = true
  }
  // `onDrain` can fire at any time, even inside `send`. Resume only a waiting page, and only once.
  call.onDrain = () => {
    const go = onReady
    onReady = undefined
    go?.()
  }
  readPages(
    { clock: context.clock, operations },
    { ...request, isWhole: false },
    {
      isReady: (again) => {
        const isReady = call.bufferedBytes() < streamHighWaterBytes
        if (!isReady) onReady = again
        return isReady
      },
      isEnded: () => isEnded,
      page: (records, whole) => {
        call.send(complete(context.replies.streamed(records, whole)))
        if (whole) call.finish({ code: grpcCodes.ok, message: '' })
      },
      fail: (error) => call.finish(grpcStatusOf(error)),
    },
  )
}

interface PageSink {
  /** Whether the next page may be read now. If not, `again` is called when it may. */
  readonly isReady: (again: () => void) => boolean
  readonly isEnded: () => boolean
  /** Receives each page. The last one includes `whole`, the totals for the range. */
  readonly page: (
    records: readonly Uint8Array[],
    whole: { readonly revision: number; readonly more: boolean; readonly count: number } | undefined,
  ) => void
  readonly fail: (error: StoreError | NotLeader) => void
}

function readPages(
  { clock, operations }: Pick<EtcdContext, 'clock'> & Pick<GrpcReply, 'operations'>,
  request: ServiceRange,
  sink: PageSink,
): void {
  const wanted = request.limit || Number.POSITIVE_INFINITY
  let first: RangeOutcome | undefined
  let read = 0
  const take = (page: RangeOutcome) => {
    first ??= page
    read += page.records.length
    const last = page.records[page.records.length - 1]
    const hasMore = page.more && read < wanted && !request.countOnly && last !== undefined
    if (!hasMore) {
      const more = !request.countOnly && page.more
      sink.page(page.records, { revision: first.revision, more, count: first.count })
      return
    }
    sink.page(page.records, undefined)
    next(pageAfter(request, { last, revision: first.revision, left: wanted - read }))
  }
  const next = (rest: ServiceRange) => {
    const go = () => {
      if (!sink.isEnded() && sink.isReady(go)) readPage(rest)
    }
    clock.setTimer(0, go)
  }
  const readPage = (page: ServiceRange) =>
    operations.kv.range(page, (response) => {
      if (response instanceof StoreError || response instanceof NotLeader) sink.fail(response)
      else take(response)
    })
  readPage(request)
}

/**
 * Builds the request for the keys after `last`. This member already has that revision, so it reads locally.
 */
function pageAfter(
  request: ServiceRange,
  from: { readonly last: Uint8Array; readonly revision: number; readonly left: number },
): ServiceRange {
  const key = recordKey(from.last)
  const after = new Uint8Array(key.length + 1)
  after.set(key)
  return {
    ...request,
    key: after,
    limit: Number.isFinite(from.left) ? from.left : 0,
    revision: request.revision || from.revision,
    serializable: true,
    skipsCount: true,
  }
}

function compact({ replies }: EtcdContext, message: Uint8Array, reply: GrpcReply): void {
  const { revision, physical } = kv.CompactionRequest.decode(message)
  reply.operations.compaction.compact(
    { revision: clampCount(revision), isPhysical: physical },
    reply.onResult((done) => reply.send(HeaderOnly.encode({ header: replies.header(done.revision) }))),
  )
}

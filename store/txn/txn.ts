/**
 * Applies a transaction to the key space, producing at most one new revision. All checks, including those in
 * nested transactions, run before the first change, so a transaction is never partly applied. In etcd 18667,
 * a branch that read a compacted revision was partly applied on some members.
 */
import { defined, unreachable } from '../../lib/platform/assert.ts'
import { complete, itemBytes, Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import type { TxnOperation, TxnRequest } from '../client/store-client.ts'
import { StoreRefusal } from '../errors.ts'
import { toKeyRange, toKeyText } from '../mvcc/key.ts'
import type { Mvcc, RangeResult, RevisionChanges } from '../mvcc/mvcc.ts'
import { describeKey, type RecordId, recordValue } from '../mvcc/record.ts'
import { type Branch, chooseBranch } from './compare.ts'
import { readsTooMuch } from './read-cost.ts'
import { checkRevision, readRange, readWholeRange } from './read-range.ts'
import { checkTxn, type TxnLimits } from './validate.ts'

/** Results as stored records. The protocol layer converts them to messages. */
export type OperationOutcome =
  | { readonly type: 'put'; readonly previous: Uint8Array | undefined }
  | { readonly type: 'delete'; readonly deleted: number; readonly previous: readonly Uint8Array[] }
  /** `revision` is as of this operation, so it is one higher after the transaction's first change. */
  | ({ readonly type: 'range'; readonly revision: number } & RangeResult)
  | { readonly type: 'txn'; readonly succeeded: boolean; readonly results: readonly OperationOutcome[] }

export interface TxnOutcome {
  readonly revision: number
  readonly succeeded: boolean
  /** Empty unless `wantsResults` was set. */
  readonly results: readonly OperationOutcome[]
  /** Whether this transaction created `revision`. */
  readonly hasChanged: boolean
  /** Reads the remaining previous values of a large deletion. Run it before `revision` is compacted. */
  readonly rest?: Sliced | undefined
}

/** Previous values beyond this size are read after `apply`, so that they do not hold up other writes. */
const previousBytesMax = 4 * 1024 * 1024

/** `changes` go to the backend and the watchers. Undefined if nothing changed. */
export type AppliedTxn = TxnOutcome & { readonly changes: RevisionChanges | undefined }

export interface TxnState {
  readonly mvcc: Mvcc
  readonly leases: { has(id: string): boolean }
}

/** Applying uses no limits. They are configured per member, so enforcing them could make members diverge. */
const noLimits: TxnLimits = {
  operationsMax: Number.POSITIVE_INFINITY,
  operationsInAllMax: Number.POSITIVE_INFINITY,
}

/** Applies `request`. Without `wantsResults`, skips reads that only the response needs. @throws Refusal */
export function* applyTxn(
  state: TxnState,
  request: TxnRequest,
  { wantsResults, slice }: Pick<Run, 'wantsResults' | 'slice'>,
): Sliced<AppliedTxn> {
  const { mvcc } = state
  checkTxn(request, noLimits)
  const branch = yield* chooseBranch(mvcc, request, slice)
  checkBranch(state, branch)
  const results: OperationOutcome[] = []
  const unread: Run['unread'] = []
  yield* runBranch({ mvcc, wantsResults, slice, unread }, branch, results)
  const changes = mvcc.commit()
  const hasChanged = changes !== undefined
  const rest = unread.length > 0 ? readRest(mvcc, unread) : undefined
  return { revision: mvcc.revision, succeeded: branch.succeeded, results, hasChanged, changes, rest }
}

function* readRest(mvcc: Mvcc, unread: Run['unread']): Sliced {
  const slice = new Slice()
  for (const { recordId, into } of unread) {
    const record = mvcc.readAt(recordId)
    into.push(record)
    if (slice.isSpent(record.length)) yield
  }
}

/**
 * Runs an already validated read-only transaction on the current state.
 * @throws Refusal, including when the results exceed `bytesMax`
 */
export function readTxn(mvcc: Mvcc, request: TxnRequest, bytesMax: number): TxnOutcome {
  const branch = complete(chooseBranch(mvcc, request))
  checkBranch({ mvcc, leases: new Set() }, branch)
  const results = readBranch(mvcc, branch, new ReadBudget(bytesMax))
  return { revision: mvcc.revision, succeeded: branch.succeeded, results, hasChanged: false }
}

function readBranch(mvcc: Mvcc, branch: Branch, budget: ReadBudget): readonly OperationOutcome[] {
  let nested = 0
  return branch.operations.map((operation): OperationOutcome => {
    if (operation.type === 'txn') {
      const inner = defined(branch.nested[nested], 'branch of a nested transaction')
      nested += 1
      return { type: 'txn', succeeded: inner.succeeded, results: readBranch(mvcc, inner, budget) }
    }
    if (operation.type !== 'range')
      throw new StoreRefusal('invalid-argument', 'a read-only transaction writes')
    return { type: 'range', revision: mvcc.revision, ...budget.read(mvcc, operation) }
  })
}

class ReadBudget {
  readonly #bytesMax: number
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** @throws Refusal */
  read(mvcc: Mvcc, request: Extract<TxnOperation, { type: 'range' }>): RangeResult {
    const range = readRange(mvcc, request, this.#bytesMax - this.#bytes + 1)
    for (const record of range.records) this.#bytes += record.length
    const isTruncated = range.more && range.records.length !== request.limit
    if (this.#bytes <= this.#bytesMax && !isTruncated) return range
    throw readsTooMuch(this.#bytesMax)
  }
}

/** Rejects the transaction if any operation in the chosen branches would fail. */
function checkBranch(state: TxnState, branch: Branch): void {
  for (const operation of branch.operations) {
    if (operation.type === 'put') checkPut(state, operation)
    if (operation.type === 'range') checkRevision(state.mvcc, operation.revision ?? 0)
  }
  for (const inner of branch.nested) checkBranch(state, inner)
}

type Put = Extract<TxnOperation, { type: 'put' }>

function checkPut({ mvcc, leases }: TxnState, { key, lease, ignoreValue, ignoreLease }: Put): void {
  if (lease !== undefined && !leases.has(lease)) {
    throw new StoreRefusal('lease-not-found', `lease ${lease} does not exist; it may have expired`)
  }
  if (!ignoreValue && !ignoreLease) return
  const text = toKeyText(key)
  if (mvcc.head(text).version === 0) {
    throw new StoreRefusal(
      'key-not-found',
      `key ${describeKey(text)} does not exist, so its value or lease cannot be kept`,
    )
  }
}

interface Run {
  readonly mvcc: Mvcc
  readonly wantsResults: boolean
  readonly slice: Slice
  readonly unread: { readonly recordId: RecordId; readonly into: Uint8Array[] }[]
}

function* runBranch(run: Run, branch: Branch, results: OperationOutcome[]): Sliced {
  let nested = 0
  for (const operation of branch.operations) {
    if (operation.type === 'txn') {
      const inner = defined(branch.nested[nested], 'branch of a nested transaction')
      nested += 1
      const innerResults: OperationOutcome[] = []
      yield* runBranch(run, inner, innerResults)
      if (run.wantsResults) results.push({ type: 'txn', succeeded: inner.succeeded, results: innerResults })
      continue
    }
    const result: OperationOutcome =
      operation.type === 'put'
        ? { type: 'put', previous: runPut(run, operation) }
        : yield* runOnRange(run, operation)
    if (run.wantsResults) results.push(result)
  }
}

function* runOnRange(
  { mvcc, wantsResults, slice, unread }: Run,
  operation: Extract<TxnOperation, { type: 'delete' | 'range' }>,
): Sliced<OperationOutcome> {
  switch (operation.type) {
    case 'delete': {
      const range = toKeyRange(operation.key, operation.rangeEnd)
      const keys = mvcc.keysIn(range)
      const previous: Uint8Array[] = []
      let readBytes = 0
      for (const key of keys) {
        const recordId = mvcc.delete(key)
        if (slice.isSpent()) yield
        if (!recordId || !wantsResults || !operation.prevKv) continue
        if (unread.length > 0 || readBytes > previousBytesMax) {
          unread.push({ recordId, into: previous })
          continue
        }
        const record = mvcc.readAt(recordId)
        previous.push(record)
        readBytes += itemBytes + record.length
        if (slice.isSpent(record.length, 0)) yield
      }
      return { type: 'delete', deleted: keys.length, previous }
    }
    case 'range': {
      // Unlike `readTxn`, this read has no byte limit. Only the proposing member performs the read, so a
      // refusal would make that member diverge from the others.
      const skip = { records: [], more: false, count: 0 }
      const revision = mvcc.hasUncommitted ? mvcc.revision + 1 : mvcc.revision
      return {
        type: 'range',
        revision,
        ...(wantsResults ? yield* readWholeRange(mvcc, operation, slice) : skip),
      }
    }
    default:
      return unreachable(operation)
  }
}

/** Returns the previous record if it was requested. */
function runPut({ mvcc, wantsResults }: Run, operation: Put): Uint8Array | undefined {
  const key = toKeyText(operation.key)
  const wantsPrevious = wantsResults && operation.prevKv
  const previous = wantsPrevious || operation.ignoreValue ? mvcc.get(key) : undefined
  const lease = operation.ignoreLease ? mvcc.head(key).lease : operation.lease
  const value = operation.ignoreValue ? recordValue(defined(previous, 'value to keep')) : operation.value
  mvcc.put(key, value, lease)
  return wantsPrevious ? previous : undefined
}

/** Deletes the keys of a revoked or expired lease at one revision. */
export function* deleteLeaseKeys(
  mvcc: Mvcc,
  keys: readonly string[],
  slice: Slice,
): Sliced<RevisionChanges | undefined> {
  for (const key of keys) {
    mvcc.delete(key)
    if (slice.isSpent()) yield
  }
  return mvcc.commit()
}

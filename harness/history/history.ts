/**
 * The requests that clients sent to a store and their outcomes, as plain JSON. Simulated and real runs record
 * the same format, which is the only input of the checkers.
 *
 * Keys are relative to the run's prefix, which is initially empty. Other writers may use the rest of the
 * store, so revisions can have gaps. Times are milliseconds on one monotonic clock.
 */

/** A stored key with its value and metadata. */
export interface KeyEntry {
  readonly key: string
  readonly value: string
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease?: string | undefined
}

/** A condition of a transaction. An absent key has `modRevision` 0 and equals no value. */
export type TransactionGuard =
  { readonly key: string; readonly modRevision: number } | { readonly key: string; readonly value: string }

/** One key, or with `isPrefix` all keys that start with it. */
export interface KeySelector {
  readonly key: string
  readonly isPrefix?: boolean
}

export type Get = { readonly type: 'get'; readonly limit?: number } & KeySelector

export interface Put {
  readonly type: 'put'
  readonly key: string
  readonly value: string
  readonly lease?: string
  /** The put does not request the previous value. */
  readonly isBlind?: boolean
}

/** With `lease`, the delete stands for an expiry: only keys that are attached to the lease are deleted. */
type Delete = { readonly type: 'delete'; readonly lease?: string } & KeySelector

export type TransactionStep = Get | Put | Delete

/** Every linearizable read and write is a transaction; most have one step and no guard. */
export interface Transaction {
  readonly type: 'txn'
  readonly guards: readonly TransactionGuard[]
  readonly success: readonly TransactionStep[]
  readonly failure: readonly TransactionStep[]
}

export type HistoryRequest =
  | Transaction
  /** A serializable read from one member, at `revision` or at its current one. */
  | { readonly type: 'local-read'; readonly get: Get; readonly revision?: number }
  | { readonly type: 'grant'; readonly ttlSeconds: number }
  | { readonly type: 'revoke'; readonly lease: string }
  | { readonly type: 'compact'; readonly revision: number }

export interface OkOutcome {
  readonly type: 'ok'
  /** The store's revision after the request; 0 if the response has none. */
  readonly revision: number
  /** Whether all guards held. */
  readonly succeeded: boolean
  /** For each step of the branch that ran, the entries that it read, replaced or deleted. */
  readonly results: readonly (readonly KeyEntry[])[]
  /** For a single `get`: the key count before the limit, and whether the limit truncated the result. */
  readonly page?: { readonly count: number; readonly more: boolean }
  /** The lease that was granted. */
  readonly lease?: string
}

export type HistoryOutcome =
  | OkOutcome
  /** The request had no effect, and never will. */
  | { readonly type: 'failed'; readonly code: string }
  /** The request may take effect at any time after its call, or never. */
  | { readonly type: 'unknown'; readonly code: string }

export interface HistoryOperation {
  /** The operation's index in `History.operations`, which are in the order of their calls. */
  readonly id: number
  /** `c3`, or `c3@m2` for a client that is pinned to one member. */
  readonly client: string
  readonly callMs: number
  readonly returnMs: number
  readonly request: HistoryRequest
  readonly outcome: HistoryOutcome
  /** A write's likely position among the others. A search tries the hinted order first, and verifies it. */
  readonly hint?: number
}

/**
 * What happened to one key at one revision. `entry` is absent after a delete, `previous` before a creation.
 */
export interface KeyChange {
  readonly revision: number
  readonly key: string
  readonly entry?: KeyEntry | undefined
  readonly previous?: KeyEntry | undefined
}

export interface Delivery {
  readonly atMs: number
  /** The watch claims to have delivered everything up to and including this revision. */
  readonly revision: number
  readonly changes: readonly KeyChange[]
}

export interface WatchRecord {
  readonly client: string
  readonly keys: KeySelector
  readonly startRevision: number
  readonly deliveries: readonly Delivery[]
  /** The error that ended the watch. */
  readonly error?: { readonly code: string; readonly atMs: number }
}

export interface History {
  readonly operations: readonly HistoryOperation[]
  readonly watches: readonly WatchRecord[]
  /** A revision at which nothing of this history had been written. */
  readonly startRevision: number
  /** Whether other clients use the store. They consume revisions and may compact. */
  readonly isShared: boolean
  /** Liveness conditions that timed out after all faults had ended. */
  readonly stalls: readonly string[]
}

/** etcd's two kinds of reads. A serializable one is answered by one member alone, and can be stale. */
export const readModes = ['linearizable', 'serializable'] as const
export type ReadMode = (typeof readModes)[number]

/** A transaction without guards. */
export function steps(...success: readonly TransactionStep[]): Transaction {
  return { type: 'txn', guards: [], success, failure: [] }
}

/** The steps that run when the guards hold, or do not. */
export function branchOf(request: Transaction, succeeded: boolean): readonly TransactionStep[] {
  return succeeded ? request.success : request.failure
}

export function selectsKey(keys: KeySelector, key: string): boolean {
  return keys.isPrefix ? key.startsWith(keys.key) : key === keys.key
}

/** Whether a request can change the store. */
export function mayWrite(request: HistoryRequest): boolean {
  if (request.type !== 'txn') return request.type !== 'local-read'
  const isWrite = (step: TransactionStep): boolean => step.type !== 'get'
  return request.success.some(isWrite) || request.failure.some(isWrite)
}

/** A transaction that received a response. */
export type OkOperation = HistoryOperation & { readonly request: Transaction; readonly outcome: OkOutcome }

export function isOk(operation: HistoryOperation): operation is OkOperation {
  return operation.request.type === 'txn' && operation.outcome.type === 'ok'
}

/** Whether the response shows that the transaction changed a key and so created a revision. */
export function hasWritten({ request, outcome }: OkOperation): boolean {
  return branchOf(request, outcome.succeeded).some(
    ({ type }, index) => type === 'put' || (type === 'delete' && (outcome.results[index]?.length ?? 0) > 0),
  )
}

/** The position in revision order. The write of a revision precedes the reads at that revision. */
export function rankOf(operation: OkOperation): number {
  return operation.outcome.revision * 2 + (hasWritten(operation) ? 0 : 1)
}

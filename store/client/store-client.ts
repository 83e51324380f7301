/**
 * The store's client interface, following etcd v3's model: revisions, ranges, transactions, watches and
 * leases. The apiserver depends only on this interface. `native-client.ts` implements it for Skedia's store,
 * and `etcd/` over etcd's gRPC API.
 *
 * Keys and values are bytes, range ends are exclusive, and revisions are integers below 2^53.
 * Source: etcd API reference v3.5 (`rpc.proto`, `kv.proto`).
 */
export interface KeyValue {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  /** 1 after creation, +1 for each put. */
  readonly version: number
  /** Lease id as 16 hex digits; undefined when none is attached. */
  readonly lease?: string | undefined
}

export interface RangeRequest {
  readonly key: Uint8Array
  /** Exclusive end. If undefined, only `key` is read. See `prefixEnd`. */
  readonly rangeEnd?: Uint8Array
  /** 0 or undefined: no limit. */
  readonly limit?: number
  /** Defaults to the current revision. @see StoreError `compacted`, `future-revision` */
  readonly revision?: number
  readonly keysOnly?: boolean
  readonly countOnly?: boolean
  /** Read the member's local state, which may be stale. Reads are linearizable by default. */
  readonly serializable?: boolean
  /** Defaults to ascending key order. `limit` applies after sorting and filtering. */
  readonly sort?: RangeSort
  /** Inclusive revision filters. Keys that are filtered out are still included in `count`. */
  readonly minModRevision?: number
  readonly maxModRevision?: number
  readonly minCreateRevision?: number
  readonly maxCreateRevision?: number
}

export interface RangeSort {
  readonly order: 'ascend' | 'descend'
  readonly target: 'key' | 'version' | 'create' | 'mod' | 'value'
}

export interface RangeResponse {
  /** The store's revision at the time of the response. */
  readonly revision: number
  readonly kvs: readonly KeyValue[]
  readonly more: boolean
  /** The number of keys in the range, ignoring the limit. */
  readonly count: number
}

/**
 * A condition that must hold for the key, or for every key in the range. If no key exists, numbers compare as
 * 0, the lease as none, and a value compare is false for every operator (etcd's `applyCompare`).
 */
export type Compare = {
  readonly key: Uint8Array
  readonly rangeEnd?: Uint8Array
  readonly operator: '=' | '!=' | '<' | '>'
} & (
  | { readonly target: 'mod' | 'create' | 'version'; readonly value: number }
  | { readonly target: 'value'; readonly value: Uint8Array }
  /** 16 hex digits, all zero for no lease. Compared as a signed 64-bit integer, as in etcd. */
  | { readonly target: 'lease'; readonly value: string }
)

export type TxnOperation =
  | {
      readonly type: 'put'
      readonly key: Uint8Array
      readonly value: Uint8Array
      readonly lease?: string | undefined
      readonly prevKv?: boolean
      /** Keep the key's value; `value` must be empty. @see StoreError `key-not-found`, `value-provided` */
      readonly ignoreValue?: boolean
      /** Keep the key's lease. @see StoreError `key-not-found`, `lease-provided` */
      readonly ignoreLease?: boolean
    }
  | {
      readonly type: 'delete'
      readonly key: Uint8Array
      readonly rangeEnd?: Uint8Array
      readonly prevKv?: boolean
    }
  | ({ readonly type: 'range' } & RangeRequest)
  /** A nested transaction. Its compares see the state before the outermost transaction. */
  | { readonly type: 'txn'; readonly request: TxnRequest }

export interface TxnRequest {
  readonly compare: readonly Compare[]
  readonly success: readonly TxnOperation[]
  readonly failure: readonly TxnOperation[]
}

export type OperationResult =
  | { readonly type: 'put'; readonly prevKv?: KeyValue | undefined }
  | { readonly type: 'delete'; readonly deleted: number; readonly prevKvs: readonly KeyValue[] }
  | ({ readonly type: 'range' } & RangeResponse)
  | { readonly type: 'txn'; readonly succeeded: boolean; readonly results: readonly OperationResult[] }

export interface TxnResponse {
  readonly revision: number
  readonly succeeded: boolean
  readonly results: readonly OperationResult[]
}

export interface WatchRequest {
  readonly key: Uint8Array
  readonly rangeEnd?: Uint8Array
  /** The first revision to deliver. Defaults to the next change. */
  readonly startRevision?: number
  readonly prevKv?: boolean
  /** Also deliver periodic empty batches that report progress. */
  readonly progressNotify?: boolean
  /** Filters out puts. `noDelete` does the same for deletes. */
  readonly noPut?: boolean
  readonly noDelete?: boolean
}

export interface KeyEvent {
  readonly type: 'put' | 'delete'
  /** For a delete: key and modRevision only. */
  readonly kv: KeyValue
  readonly prevKv?: KeyValue | undefined
}

export interface WatchBatch {
  /** Every event up to and including this revision has been delivered with or before this batch. */
  readonly revision: number
  /** In revision order; all events of one revision are in one batch; empty for progress. */
  readonly events: readonly KeyEvent[]
}

export interface Watch {
  /**
   * Returns the next batch, or undefined after `cancel`. If a member is lost, the watch resumes on another
   * without gaps or duplicates.
   * @throws StoreError `compacted` if the next revision is no longer available
   */
  read(): Promise<WatchBatch | undefined>
  /**
   * Requests a progress batch. Returns false, and none will arrive, if the store cannot report progress
   * reliably (etcd before 3.4.31 and 3.5.13).
   */
  requestProgress(): boolean
  cancel(): void
}

/** Error codes. The gRPC API maps each to etcd's error text (`rpctypes/error.go`). */
export type StoreErrorCode =
  /** The requested revision was compacted; see `StoreError.revision`. */
  | 'compacted'
  | 'future-revision'
  /** Nothing was written; try again. */
  | 'no-leader'
  | 'leader-changed'
  | 'timeout'
  | 'too-many-requests'
  /** The write may or may not have happened; read before retrying. */
  | 'unknown-outcome'
  | 'no-space'
  | 'request-too-large'
  | 'too-many-operations'
  | 'duplicate-key'
  | 'key-not-provided'
  | 'key-not-found'
  | 'value-provided'
  | 'lease-provided'
  | 'invalid-sort-option'
  | 'lease-not-found'
  | 'lease-exists'
  | 'lease-ttl-too-large'
  | 'corrupt'
  | 'invalid-argument'
  | 'closed'
  /** Temporarily unavailable: this member is not ready, or some member's release is too old. */
  | 'unavailable'
  | MembershipErrorCode
  | AuthErrorCode

export type MembershipErrorCode =
  | 'member-exists'
  | 'peer-url-exists'
  | 'member-not-enough-started'
  | 'member-bad-urls'
  | 'member-not-found'
  | 'member-not-learner'
  | 'learner-not-ready'
  | 'too-many-learners'
  | 'unhealthy'
  | 'cluster-id-mismatch'
  | 'not-supported-for-learner'
  | 'not-leader-transferee'

export type AuthErrorCode =
  | 'root-user-not-exist'
  | 'root-role-not-exist'
  | 'user-already-exists'
  | 'user-empty'
  | 'user-not-found'
  | 'role-already-exists'
  | 'role-not-found'
  | 'role-empty'
  | 'auth-failed'
  | 'permission-not-given'
  | 'permission-denied'
  | 'role-not-granted'
  | 'permission-not-granted'
  | 'auth-not-enabled'
  | 'invalid-auth-token'
  | 'invalid-auth-management'
  | 'auth-old-revision'

export class StoreError extends Error {
  readonly code: StoreErrorCode
  /** The compact revision of a `compacted` error. Always set for a watch; etcd omits it for a read. */
  readonly revision: number | undefined
  constructor(code: StoreErrorCode, message: string, options?: { revision?: number; cause?: unknown }) {
    super(message, { cause: options?.cause })
    this.name = 'StoreError'
    this.code = code
    this.revision = options?.revision
  }
}

export interface MemberStatus {
  readonly id: string
  readonly name: string
  readonly role: string
  readonly leaderId: string | undefined
  readonly term: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly revision: number
  readonly compactRevision: number
  readonly dbSizeBytes: number
  readonly fsyncP99Ms: number
  readonly version: string
  /** A description of the last leadership change (role and reason). */
  readonly lastChange: string
  /** The size of the stored records. Never exceeds `dbSizeBytes`. */
  readonly dbSizeInUseBytes: number
  /** 0 if there is no quota or it is not reported. */
  readonly quotaBytes: number
  /** Each alarm's type (`nospace` or `corrupt`) and member id. */
  readonly alarms: readonly string[]
  /** Set if the member has halted because its log differs from a leader's, from this entry on. */
  readonly forkIndex?: number
  readonly isLearner: boolean
  /** The cluster level, which every member's release supports. */
  readonly level: number
  /** The last 16 changes of role, term or leader on this member, oldest first, with time and reason. */
  readonly changes: readonly string[]
}

export interface StoreCallOptions {
  readonly signal?: AbortSignal | undefined
  /** Default 5,000. Covers retries after a `no-leader`. */
  readonly timeoutMs?: number
}

export interface StoreClient {
  range(request: RangeRequest, options?: StoreCallOptions): Promise<RangeResponse>
  /**
   * Applies a transaction atomically at one revision. A read-only transaction takes the read path. A write is
   * retried only if it certainly had no effect; otherwise it fails with `unknown-outcome`.
   */
  txn(request: TxnRequest, options?: StoreCallOptions): Promise<TxnResponse>
  watch(request: WatchRequest): Watch
  /**
   * How much longer than usual the store takes, if the client knows; see `lib/platform/timeouts/slowdown.ts`.
   */
  slowdown?(): number
  /**
   * Whether the client is connected to the leader. Only a client that members notify of leader changes
   * implements this.
   */
  hasLeader?(): boolean
  /** Whether any member responds. Only a client that stays connected to all members implements this. */
  isConnected?(): boolean
  /**
   * Calls `listener` when a member stops responding to the leader, which may mean that its machine is lost.
   * This is only a hint: it can be wrong or missing, and etcd gives none.
   */
  onSilentMember?(listener: (memberId: string) => void): void
  /**
   * Returns the lease id as 16 hex digits. Attached keys are deleted after `ttlSeconds` unless it is renewed.
   */
  leaseGrant(ttlSeconds: number, options?: StoreCallOptions): Promise<string>
  leaseRevoke(lease: string, options?: StoreCallOptions): Promise<void>
  /** Discards history before `revision`. Later reads of that history fail with `compacted`. */
  compact(revision: number, options?: StoreCallOptions): Promise<void>
  /** Returns one entry per configured endpoint, with `error` set if it did not respond. */
  status(
    options?: StoreCallOptions,
  ): Promise<
    readonly { readonly endpoint: string; readonly status?: MemberStatus; readonly error?: string }[]
  >
  close(): Promise<void>
}

/**
 * The exclusive end of the range of all keys that start with `prefix`; `\0` (all keys from here) for 0xff…ff.
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let length = prefix.length; length > 0; length -= 1) {
    const last = prefix[length - 1] ?? 0xff
    if (last < 0xff) {
      // Copy explicitly, because `slice` on a Buffer returns a view.
      const end = new Uint8Array(prefix.subarray(0, length))
      end[length - 1] = last + 1
      return end
    }
  }
  return Uint8Array.of(0)
}

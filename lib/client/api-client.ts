/**
 * The REST client that all components use, the equivalent of client-go.
 *
 * Guarantees:
 * - Each attempt has a deadline, and a connection failure is retried on the next server.
 * - A write that may have been delivered is never retried: only the caller knows whether it is idempotent.
 * - HTTP errors are thrown as `ApiError`, connection failures as `NetworkError`.
 *
 * Consecutive reads may reach different apiservers. Reads without a resourceVersion are still consistent, and
 * watches can resume on any server.
 *
 * Source: Kubernetes API concepts (verbs, list, watch); client-go `rest.Request`.
 */
import type { TermId } from '../api/coordination/leader-term.ts'
import type { Resource } from '../api/kind.ts'
import type { Persisted } from '../api/persisted.ts'
import type { ObjectMeta } from '../api/types.ts'
import type { ByteSource, HttpClient, TlsIdentity } from '../platform/network.ts'
import type { Platform } from '../platform/platform.ts'
import type { Semaphore } from '../platform/async/semaphore.ts'

/** Fields common to all API objects. */
export interface ApiObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: ObjectMeta
}

/** Ties requests to a leader's term; see `leadership/`. */
export interface Fence {
  /** Read for each attempt. Undefined while the apiservers cannot fence. */
  readonly term: TermId | undefined
  /**
   * Reports what happened to a request. `unsupported` means that the apiserver refused it because it cannot
   * fence.
   */
  report(outcome: 'delivered' | 'undelivered' | 'unsupported'): void
  /** A write that carried the term was applied, or was refused because the term has ended. */
  settled?(outcome: 'applied' | 'refused', request: { readonly method: string; readonly path: string }): void
}

/** `timeoutMs` limits each attempt (default 10 s, and more on a machine that is short of CPU). */
export interface CallOptions {
  readonly signal?: AbortSignal | undefined
  readonly timeoutMs?: number | undefined
  readonly fence?: Fence | undefined
  /**
   * If set, an eager client also sends the request to a second server when the first server is late. Use this
   * only for a conditional update of a Lease, which cannot be applied twice.
   */
  readonly isHedged?: boolean | undefined
  /** Receives the headers of each response, whatever its status. */
  readonly onHeaders?: ((headers: Readonly<Record<string, string>>) => void) | undefined
}

export interface GetOptions extends CallOptions {
  readonly resourceVersion?: string | undefined
}

export interface WriteOptions extends CallOptions {
  readonly fieldManager?: string | undefined
  readonly fieldValidation?: 'Ignore' | 'Warn' | 'Strict' | undefined
  readonly dryRun?: boolean | undefined
}

export interface PatchOptions extends WriteOptions {
  readonly type: 'json' | 'merge' | 'strategic' | 'apply'
  readonly subresource?: string | undefined
  /** For server-side apply only: takes over the fields that another manager owns. */
  readonly force?: boolean | undefined
}

export interface DeleteCallOptions extends CallOptions {
  readonly propagationPolicy?: 'Background' | 'Foreground' | 'Orphan' | undefined
  readonly gracePeriodSeconds?: number | undefined
  readonly preconditions?:
    | { readonly uid?: string | undefined; readonly resourceVersion?: string | undefined }
    | undefined
  readonly dryRun?: boolean | undefined
}

export interface SelectorOptions {
  readonly labelSelector?: string | undefined
  readonly fieldSelector?: string | undefined
}

export interface CollectionOptions extends SelectorOptions {
  /** Lets the server omit everything but each object's metadata. */
  readonly isMetadataOnly?: boolean | undefined
}

export interface ListOptions extends CallOptions, CollectionOptions {
  /** If absent, the read is consistent. With "0", it returns whatever the server's cache has. */
  readonly resourceVersion?: string | undefined
  readonly resourceVersionMatch?: 'Exact' | 'NotOlderThan' | undefined
  readonly limit?: number | undefined
  readonly continue?: string | undefined
}

export interface WatchOptions extends CollectionOptions, Pick<CallOptions, 'fence'> {
  readonly resourceVersion?: string | undefined
  /**
   * With `CatchUp`, a bookmark with `isInitialEventsEnd` follows the writes that preceded the request. Only
   * Skedia's apiserver supports `CatchUp`; others refuse it with 422.
   */
  readonly resourceVersionMatch?: 'NotOlderThan' | 'CatchUp' | undefined
  readonly allowWatchBookmarks?: boolean | undefined
  readonly sendInitialEvents?: boolean | undefined
  /** The server ends the watch after this long. If it does not, the stream fails. Default: 30. */
  readonly timeoutSeconds?: number | undefined
  readonly signal?: AbortSignal | undefined
}

export interface ListResult<T> {
  readonly resourceVersion: string
  /** The token of the next page; absent on the last. */
  readonly continue?: string | undefined
  readonly items: readonly T[]
}

/** ERROR events are not included: `read` throws them as `ApiError`. */
export type WatchEvent<T> =
  | { readonly type: 'ADDED' | 'MODIFIED' | 'DELETED'; readonly object: T }
  | { readonly type: 'BOOKMARK'; readonly resourceVersion: string; readonly isInitialEventsEnd: boolean }

/** Events in the order of their resourceVersions. One `read` at a time. */
export interface WatchStream<T> {
  /**
   * Returns the next event, or undefined if the server ended the watch normally.
   * @throws ApiError (410: relist) or NetworkError (resume from the last resourceVersion)
   */
  read(): Promise<WatchEvent<T> | undefined>
  /** Ends the watch. Idempotent. A pending `read` gives undefined. */
  cancel(): void
  /**
   * Returns a revision that includes every write that was acknowledged before this call. Unless the watch
   * ends, it will deliver a bookmark of at least that revision. The method is absent, or returns undefined,
   * if the apiserver cannot do this.
   * @throws ApiError, NetworkError
   */
  readonly requestBookmark?: (() => Promise<number | undefined>) | undefined
}

/**
 * One resource in one namespace (or in all, or at cluster scope).
 * @throws ApiError, NetworkError in every call
 */
export interface ResourceClient<T, Result = T> {
  get(name: string, options?: GetOptions): Promise<Result>
  list(options?: ListOptions): Promise<ListResult<Result>>
  watch(options: WatchOptions): Promise<WatchStream<Result>>
  /** Uses the object's namespace, or else the client's. */
  create(object: T, options?: WriteOptions): Promise<Result>
  update(object: T, options?: WriteOptions): Promise<Result>
  updateStatus(object: T, options?: WriteOptions): Promise<Result>
  patch(name: string, patch: unknown, options: PatchOptions): Promise<Result>
  delete(name: string, options?: DeleteCallOptions): Promise<void>
  deleteCollection(options?: DeleteCallOptions & SelectorOptions): Promise<void>
  getSubresource(name: string, subresource: string, options?: CallOptions): Promise<unknown>
  /** POST to `binding`, `eviction`, `token`… */
  createSubresource(name: string, subresource: string, body: unknown, options?: CallOptions): Promise<unknown>
  updateSubresource(name: string, subresource: string, body: unknown, options?: CallOptions): Promise<unknown>
}

export interface RawRequest extends CallOptions {
  readonly method: string
  /** Path and query, from the root. */
  readonly path: string
  /** A Uint8Array or string is sent unchanged, and anything else as JSON. */
  readonly body?: unknown
  readonly contentType?: string | undefined
  readonly accept?: string | undefined
}

export interface RawResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** The caller must read or cancel it. The deadline covers only the headers. */
  readonly body: ByteSource
}

export interface ComponentClient {
  /** `namespace` undefined: all namespaces, or cluster scope. */
  resource<T extends ApiObject>(resource: Resource<T>, namespace?: string): ResourceClient<T, Persisted<T>>
  /** GETs any path, with its query, and parses the JSON response. @throws ApiError, NetworkError */
  read(path: string, options?: CallOptions & { readonly accept?: string }): Promise<unknown>
  /** Sends any request. HTTP errors are returned as responses. @throws NetworkError */
  raw(request: RawRequest): Promise<RawResponse>
  /** Aborts requests in flight. Idempotent. */
  close(): void
}

export type ClientPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'metrics' | 'log'>

export interface ApiClientConfig {
  /** `https://host:port` URLs. The client starts with a random one and rotates on connection failure. */
  readonly servers: readonly string[]
  readonly tls?: Partial<TlsIdentity> | undefined
  /** A shared connection pool, used instead of `tls`. Its creator closes it. */
  readonly http?: HttpClient | undefined
  /** Called for every request, so tokens can rotate. If it throws, the request fails. */
  readonly bearerToken?: ((signal?: AbortSignal, fence?: Fence) => string | Promise<string>) | undefined
  /** Called on a 401, to invalidate a cached token. The request is not retried. */
  readonly onUnauthorized?: (() => void) | undefined
  readonly userAgent: string
  /** Further requests wait in the client. Watches, Leases and Events do not count. Default: unlimited. */
  readonly inFlightMax?: number | undefined
  /**
   * A second limit on requests in flight, which is shared with other clients. Unlike `inFlightMax`, it also
   * counts Events, and Events of type Normal are refused while the limit is reached.
   */
  readonly sharedInFlight?: Semaphore | undefined
  /** One of `servers`, which an eager client uses whenever it is ready. */
  readonly localServer?: string | undefined
  /**
   * If set, the client switches to another server within 2 s when its server is silent or not ready, and
   * abandons the requests that are in flight there.
   */
  readonly isEager?: boolean | undefined
  /** A server with open watches is probed after this long without data. Default: 5 s, or 1 s if eager. */
  readonly probeAfterMs?: number | undefined
  /** Does not apply to watches, Leases and Events. Default: unlimited. */
  readonly rateLimit?: { readonly perSecond: number; readonly burst: number } | undefined
}

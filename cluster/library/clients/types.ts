/** Public types for per-client faults, controllers and invariants. See docs/guides/testing.md. */
import type { Resource } from '../../../lib/api/kind.ts'
import type {
  ApiObject,
  ComponentClient as InternalClient,
  ResourceClient,
  SelectorOptions,
  WatchEvent,
  WatchOptions,
  WatchStream,
  WriteOptions,
} from '../../../lib/client/api-client.ts'
import type { Informer } from '../../../lib/client/informer.ts'
import type { WorkQueue } from '../../../lib/client/work-queue.ts'

export interface ApiClient extends Omit<InternalClient, 'resource'> {
  /** Omit `namespace` for all namespaces or for a cluster-scoped resource. */
  resource<T extends AnyObject>(resource: Resource<T>, namespace?: string): ObjectClient<Complete<T>>
}

/** An API object in the types of any library. `@kubernetes/client-node` makes every field optional. */
export interface AnyObject {
  readonly apiVersion?: string | undefined
  readonly kind?: string | undefined
  readonly metadata?: object | undefined
}

/** `T` with the fields that the apiserver always returns. */
export type Complete<T extends AnyObject> = T extends ApiObject
  ? T
  : T & Omit<ApiObject, 'metadata'> & { readonly metadata: { readonly name: string } }

/** An object to write. The resource supplies `apiVersion` and `kind`, and a time may be a `Date`. */
export type Draft<T> = { readonly [Key in keyof T]?: WithDates<T[Key]> | undefined }

type WithDates<T> = T extends string
  ? T | Date
  : T extends Date
    ? T
    : T extends object
      ? { readonly [Key in keyof T]: WithDates<T[Key]> }
      : T

export interface ObjectClient<T> extends ResourceClient<T> {
  /** Uses the object's namespace, or else the client's. */
  create(object: T | Draft<T>, options?: WriteOptions): Promise<T>
  update(object: T | Draft<T>, options?: WriteOptions): Promise<T>
  updateStatus(object: T | Draft<T>, options?: WriteOptions): Promise<T>
  /** Await it before you cause the events, or iterate over it directly. */
  watch(options?: WatchOptions): Promise<ObjectWatch<T>> & AsyncIterable<ObjectEvent<T>>
}

export type ObjectEvent<T> = Exclude<WatchEvent<T>, { readonly type: 'BOOKMARK' }>

/** Without `timeoutSeconds`, iteration goes on until you leave the loop or cancel the watch. */
export interface ObjectWatch<T> extends WatchStream<T>, AsyncIterable<ObjectEvent<T>> {}

/** Selects one future write. Failed and no-op writes do not count, nor do Events and Leases unless named. */
export interface WriteSelector {
  /** `create`, `update`, `patch`, `delete` or `deletecollection`. Default: any. */
  readonly verb?: string
  /** As in an RBAC rule: `secrets`, `deployments/status`. Default: any. */
  readonly resource?: string
  /** Default 1, the next matching write. */
  readonly nth?: number
}

export interface ArmedFault {
  readonly hasFired: boolean
}

/** Faults that affect one client only. */
export interface ClientFaults {
  /** The write takes effect, but the client receives 504 Timeout. */
  loseResponse(write?: WriteSelector): ArmedFault
  /** Another client modifies the object first. Fires if the apiserver then responds with 409 Conflict. */
  conflict(write?: WriteSelector): ArmedFault
  /** Holds back the watch events of a resource, such as `pods`, until `heal` or `expireWatch`. */
  delayWatch(resource: string): ArmedFault
  /** Drops the events that were held back and ends the resource's watches with 410 Gone. */
  expireWatch(resource: string): void
  /** Until `heal`, serves lists with `resourceVersion=0` from this older version and stalls watches. */
  staleCache(resourceVersion: string): ArmedFault
  /** Disarms all faults and delivers the events that were held back. */
  heal(): void
}

export interface ClientRequest {
  /** The time since the connection was opened. */
  readonly atMs: number
  readonly verb: string
  /** `deployments/status`; empty for discovery and other non-resource requests. */
  readonly resource: string
  readonly name: string
  readonly url: string
  /** The HTTP status that the client received, or 0 if it received none. */
  readonly status: number
  /** The message of an error response. */
  readonly error?: string
  /** The fault that was injected into this request. */
  readonly fault?: string
  /** The request writes a ConfigMap or Endpoints object that serves as a leader election lock. */
  readonly isLock?: boolean
}

export interface ConnectOptions {
  /** `namespace/name`, or a name in `default`. Without it the client is a cluster administrator. */
  readonly serviceAccount?: string | undefined
}

export interface Connection {
  readonly client: ApiClient
  /** @throws in `sim` isolation */
  readonly kubeconfigPath: string
  readonly faults: ClientFaults
  /** In order of arrival. Older requests are dropped once there are 20,000. */
  readonly requests: readonly ClientRequest[]
}

/** Everything here stops when the controller is killed, and uses virtual time in `sim` isolation. */
export interface ControllerContext {
  readonly client: ApiClient
  readonly signal: AbortSignal
  /** Starts an informer and resolves when it has synced. As in client-go, its first list may be stale. */
  informer<T extends AnyObject>(
    resource: Resource<T>,
    scope?: SelectorOptions & { readonly namespace?: string },
  ): Promise<Informer<Complete<T>>>
  /** Returns a queue with one worker. If `reconcile` throws, the key is retried with exponential backoff. */
  workQueue(reconcile: (key: string) => unknown): WorkQueue
  sleep(durationMs: number): Promise<void>
  log(line: string): void
}

/**
 * A function that sets up a controller and is called again on every restart, or a command line. A command
 * gets `KUBECONFIG` in its environment, and `{kubeconfig}` in its arguments is replaced by the same path.
 */
export type ControllerProgram = ((context: ControllerContext) => unknown) | readonly string[]

export interface Controller extends Connection {
  readonly faults: ClientFaults & {
    /** Kills the controller after the write took effect and before it sees the response, then restarts it. */
    crashAfter(write?: WriteSelector): ArmedFault
  }
  /** The most recent lines that the controller logged. */
  readonly output: readonly string[]
}

/** All objects of the cluster at one revision, in their storage version. */
export interface ClusterState {
  list<T = ApiObject>(kind: string, namespace?: string): readonly T[]
  /** `namespace` defaults to `default`, and is ignored for cluster-scoped kinds. */
  get<T = ApiObject>(kind: string, name: string, namespace?: string): T | undefined
}

/** Is violated if it throws or returns false. Must be synchronous. */
export type Invariant = (state: ClusterState) => boolean | void

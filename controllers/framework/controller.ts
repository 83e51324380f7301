/**
 * The interface between the manager and a controller: a name and a setup function. Setup and the handlers
 * of informers also run in a standby, so they must send no request. Workers begin once the replica leads and
 * their own caches have synced, and all stops when leadership is lost.
 */
import type { Features } from '../../lib/api/features.ts'
import type { Gate } from '../../lib/api/gates.ts'
import type {
  ApiClient,
  ApiObject,
  EventRecorder,
  Informer,
  InformerScope,
  LeaderElectionSettings,
  WorkQueue,
} from '../../lib/client/index.ts'
import type { Resource } from '../../lib/api/kind.ts'
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { CertificateSigner } from '../../lib/platform/crypto.ts'
import type { Platform } from '../../lib/platform/platform.ts'

export type ControllerPlatform = Pick<
  Platform,
  'clock' | 'random' | 'crypto' | 'network' | 'log' | 'metrics' | 'fatal'
>

export interface ControllerManagerConfig {
  /** This replica's identity in leader election: c1, c2… */
  readonly identity: string
  readonly client: ApiClient
  /** Default: `defaultFeatures`. */
  readonly features?: Features | undefined
  /**
   * Returns the client for a ServiceAccount in kube-system. If absent, controllers use the manager's client.
   */
  readonly clientOf?: ((account: string) => ApiClient) | undefined
  /** The enabled controllers. Defaults to all. */
  readonly controllers?: readonly string[] | undefined
  /** The PEM key that signs legacy token Secrets. If absent, they are not populated. */
  readonly serviceAccountPrivateKey?: string | undefined
  /** Signs approved CSRs. If absent, they are left to an external signer. */
  readonly certificateSigner?: CertificateSigner | undefined
  /** The maximum certificate lifetime. Defaults to a year. */
  readonly certificateDurationMs?: number | undefined
  /** PEM of the cluster's CA, published in every namespace. */
  readonly rootCa: string
  /** The range from which pod CIDRs are allocated to nodes. If absent, none are allocated. */
  readonly clusterCidr?: string | undefined
  /** How often nodes are checked, and how long one may be silent. Default: 5 s and 50 s. */
  readonly nodeMonitor?: { readonly periodMs: number | undefined; readonly graceMs: number | undefined }
  /** The prefix length of a node's range. Default: 24 and 64. */
  readonly nodeCidrMaskSizes?: Readonly<Record<IpFamily, number | undefined>> | undefined
  readonly leaderElection?: LeaderElectionSettings | undefined
  /** Runs the controllers without a Lease (`--leader-elect=false`). */
  readonly isOnlyReplica?: boolean
  /** Cloud provider controllers to run in addition to the catalog. */
  readonly cloudControllers?: readonly Controller[] | undefined
}

/** The outcome of a reconcile, which may request a delayed requeue. */
export interface ReconcileResult {
  readonly requeueAfterMs?: number | undefined
  /**
   * Says what cannot go on until a kind can be read. `skedia status` shows it. Without `requeueAfterMs`, the
   * key is retried with backoff.
   */
  readonly wait?: string | undefined
}

/**
 * The result after creating an object. If that is deleted again while the watch is broken, the informer's new
 * list shows neither change, and nothing else would requeue the key.
 */
export const afterCreate: ReconcileResult = { requeueAfterMs: 30_000 }

/** The result after a live read has found an object that the cache lacks: its deletion may go unseen too. */
export const afterCacheMiss: ReconcileResult = { requeueAfterMs: 5000 }

export interface Reconciler {
  /**
   * Never runs concurrently for one key. It is level-triggered: it must read the current state from the
   * caches.
   */
  readonly reconcile: (key: string, signal: AbortSignal) => Promise<ReconcileResult | undefined | void>
  /** The number of concurrent reconciles. Defaults to 5. */
  readonly workers?: number | undefined
}

export interface ControllerContext {
  readonly platform: ControllerPlatform
  /** Has this controller's permissions. Informers are shared and use the manager's. */
  readonly client: ApiClient
  readonly config: ControllerManagerConfig
  readonly features: Features
  /** Aborts when leadership ends. */
  readonly signal: AbortSignal
  /**
   * Returns a cache that is loaded, but may be stale. Call this during setup for each cache that the
   * controller reads, so that its workers wait for it.
   * @throws if the workers run, and the cache has not synced
   */
  informer<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): Informer<Persisted<T>>
  /**
   * The same cache, once it includes every write that preceded this call. Use this, or a live read, before
   * the absence of an object leads to something that cannot be undone.
   * @throws ApiError
   */
  current<T extends ApiObject>(resource: Resource<T>): Promise<Informer<Persisted<T>>>
  /** For a kind that is not known during setup. The caller must check `hasSynced`. */
  lateInformer<T extends ApiObject>(resource: Resource<T>): Informer<Persisted<T>>
  recorder(component: string): EventRecorder
  /**
   * Creates a work queue whose workers start once the caches have synced. Failed keys are retried with
   * backoff.
   */
  reconciler(name: string, reconciler: Reconciler): WorkQueue
  /**
   * Runs `task` once the caches have synced, and then every `periodMs`. Failures are logged. A period below a
   * minute is for polling; see `pollingClock`.
   */
  every(name: string, periodMs: number, task: (signal: AbortSignal) => Promise<void>): void
  nowMs(): number
  /** `nowMs` as metav1.Time. */
  now(): string
}

/** An entry in `catalog.ts`. */
export interface Controller {
  /** The name in `--controllers`: upstream's, if it has this controller. */
  readonly name: string
  /** The controller runs only if this feature gate is on. */
  readonly gate?: Gate
  /** It calls storage drivers or a cloud, which cannot be fenced, so it starts only in an exclusive term. */
  readonly callsOutside?: boolean
  readonly start: (context: ControllerContext) => void
}

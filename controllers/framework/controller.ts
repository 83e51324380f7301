/**
 * The interface between the manager and a controller.
 *
 *   start(setup)        names the caches that it reads, and the kind that it reconciles
 *   reconcile(context)  reads caches, plans, and writes
 *
 * The framework records what each reconcile reads. It queues the key again when any of that changes, and
 * brings those caches up to date before it lets the reconcile do anything irreversible. To do so, it may
 * interrupt a reconcile and run it again. State that must outlive a run therefore belongs in
 * `context.memory`.
 */
import type { Features } from '../../lib/api/features.ts'
import type { FeatureGate } from '../../lib/api/gates.ts'
import type { Resource } from '../../lib/api/kind.ts'
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type {
  ComponentClient,
  ApiObject,
  Informer,
  InformerScope,
  LeaderElectionSettings,
  WorkQueue,
} from '../../lib/client/index.ts'
import type { CertificateSigner } from '../../lib/platform/crypto.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { AllKinds } from './all-kinds.ts'
import type { HandlerOf, KindName } from './discovered-kinds.ts'
import type { ReadClient } from './read-client.ts'
import type { CacheView, LoadedView } from './reads.ts'
import type { ControllerRecorder } from './run.ts'
import type { Writes } from './writes.ts'

/** An entry in `catalog.ts`. */
export interface ControllerDefinition {
  /** The name in `--controllers`. It is upstream's name, if Kubernetes has this controller. */
  readonly name: string
  /** The controller runs only if this feature gate is on. */
  readonly gate?: FeatureGate
  /**
   * Set if the controller calls storage drivers or a cloud. Such calls cannot be fenced, so the controller
   * starts only at `LeaderTerm.exclusiveFromMs`.
   */
  readonly callsOutside?: boolean
  /**
   * Declares the controller's caches and reconcilers. It is also called in a standby, so it must send no
   * request. Reconciles begin once the replica leads and the controller's caches have synced, and they stop
   * when leadership is lost.
   */
  readonly start: (setup: ControllerSetup) => void
}

/** What a controller has both during its setup and in a reconcile. */
export interface ControllerEnvironment {
  readonly platform: ControllerPlatform
  readonly config: ControllerSettings
  readonly features: Features
  /** Aborts when leadership ends. Every request of `client` carries it. */
  readonly signal: AbortSignal
  /**
   * Reads from the apiserver with this controller's permissions. Such a read is not recorded, so a later
   * change does not queue the key.
   */
  readonly client: ReadClient
  recorder(component: string): ControllerRecorder
  nowMs(): number
  /** `nowMs` as metav1.Time. */
  now(): string
}

/** The manager's configuration, without its clients, which are not fenced. */
export type ControllerSettings = Omit<ControllerManagerConfig, 'client' | 'clientOf'>

export interface ControllerSetup extends ControllerEnvironment {
  /**
   * Declares a cache that the reconciles read. `onChange` is for the few controllers that need the history of
   * an object. A cache that is declared after the start is not awaited, so use `readIfLoaded`.
   */
  watch<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): WatchedCache<Persisted<T>>
  /** Declares the caches of the custom, aggregated and gated kinds, which hold only metadata. */
  watchDiscovered(handlerOf: HandlerOf): void
  /** Declares the `common` caches and the discovered ones. The controller starts without those that fail. */
  watchAllKinds(common: ReadonlyMap<Resource, InformerScope>, handlerOf: HandlerOf): AllKinds
  /** Reconciles each object of a kind when it changes, and when anything changes that its last run read. */
  reconcileEach<T extends ApiObject>(
    resource: Resource<T>,
    reconciler: ObjectReconciler<Persisted<T>>,
  ): WorkQueue
  /** For work that is not about one existing object, as when it follows a deletion. */
  reconcileKeys(reconciler: KeyReconciler): WorkQueue
  /**
   * A source of keys that are derived from the objects of a kind. An object's keys are queued when it is
   * created, changed or deleted.
   */
  keysOf<T extends ApiObject>(resource: Resource<T>, options?: KeyOptions<Persisted<T>>): ReconcileKeySource
  /**
   * Runs `task` at the start and then every `periodMs`, and not in response to changes. A period below a
   * minute counts as polling; see `pollingClock`.
   */
  every(name: string, periodMs: number, task: (context: ReconcileContext) => Promise<void>): void
}

export type WatchedCache<T> = Pick<Informer<T>, 'addIndex' | 'onChange'>

/** What one reconcile works with. */
export interface ReconcileContext extends ControllerEnvironment, Writes {
  /**
   * Returns a cache that the setup has declared. The cache may be stale, but the barrier brings it up to date
   * before any irreversible write is sent. The key is queued again when anything that the reconcile has read
   * from the cache changes, including when an object that it did not find is created.
   */
  read<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): CacheView<Persisted<T>>
  /** Like `read`, for a reconcile that can do without this kind. */
  readIfLoaded<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): LoadedView<Persisted<T>>
  /** `readIfLoaded` for a kind of `watchDiscovered`, in whichever version is served. */
  readDiscovered(name: KindName): LoadedView<Persisted<ApiObject>> | 'not served'
  /**
   * State that is kept between the reconciles of this object or key. The function `create` also identifies
   * the state, so pass the same function each time. `create` must return a Map or a plain object, and each
   * run gets a shallow copy of it.
   */
  memory<M extends object>(create: () => M): M
}

/**
 * The outcome of a reconcile, which may request a delayed requeue. A reconcile that throws is retried with
 * backoff.
 */
export interface ReconcileResult {
  readonly requeueAfterMs?: number | undefined
  /**
   * Describes work that is blocked until a kind can be read, for `skedia status`. Without `requeueAfterMs`,
   * the key is retried with backoff.
   */
  readonly wait?: string | undefined
}

interface Reconciler<Subject> {
  /** The label of its queue's metrics. */
  readonly name: string
  /**
   * The number of concurrent reconciles. Defaults to 5. Unless it is 1, more workers are added while all of
   * them hang.
   */
  readonly workers?: number | undefined
  /** Never runs concurrently for one key. */
  readonly reconcile: (context: ReconcileContext, subject: Subject) => Promise<ReconcileResult | void>
}

export interface ObjectReconciler<T> extends Reconciler<T>, Omit<KeyOptions<T>, 'keys'> {}

export interface KeyReconciler extends Reconciler<string> {
  /** The recorded reads and the memory of a key are kept for as long as one of these sources has the key. */
  readonly sources: readonly ReconcileKeySource[]
}

export interface KeyOptions<T> {
  readonly scope?: InformerScope | undefined
  /** The keys to queue for an object. Default: `namespace/name`. */
  readonly keys?: ((object: T) => readonly string[]) | undefined
  /** Objects that fail this test are ignored, and cost no memory. */
  readonly when?: ((object: T) => boolean) | undefined
  /** An update queues the object's keys only if it changes this part of the object. */
  readonly only?: ((object: T) => unknown) | undefined
}

export interface ReconcileKeySource {
  onChange(enqueue: (key: string) => void): void
  /**
   * Returns a value that identifies what the key refers to, or undefined if no object has the key. The value
   * changes when the key's own object is replaced by another of the same name.
   */
  find(key: string): string | undefined
}

export type ControllerPlatform = Pick<
  Platform,
  'clock' | 'random' | 'crypto' | 'network' | 'log' | 'metrics' | 'fatal'
>

export interface ControllerManagerConfig {
  /** This replica's identity in leader election: c1, c2… */
  readonly identity: string
  readonly client: ComponentClient
  /** Default: `defaultFeatures`. */
  readonly features?: Features | undefined
  /**
   * Returns the client for a ServiceAccount in kube-system. If absent, controllers use the manager's client.
   */
  readonly clientOf?: ((account: string) => ComponentClient) | undefined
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
  readonly cloudControllers?: readonly ControllerDefinition[] | undefined
}

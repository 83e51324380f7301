/** The public types of `startCluster()`. See docs/guides/testing.md. */
import type { Injection, WrittenSchedule } from '../../lib/faults/fault.ts'
import type {
  AnyObject,
  ApiClient,
  Connection,
  ConnectOptions,
  Controller,
  ControllerProgram,
  Invariant,
} from './clients/types.ts'

/** An object, or the path of a YAML or JSON file, a directory of those, a kustomization or a Helm chart. */
export type Manifest = string | URL | AnyObject | Readonly<Record<string, unknown>>

export type KubernetesVersion = '1.33' | '1.34' | '1.35' | '1.36'

/** The API objects of a cluster at one moment. */
export interface ClusterSnapshot {
  /** Writes a backup file, which holds the Secrets but none of the cluster's keys. */
  save(path: string | URL): Promise<void>
}

/** A snapshot, or the path of a file from its `save` or from `skedia backup`. */
export type SnapshotSource = ClusterSnapshot | string | URL

export interface ClusterOptions {
  /**
   * Starts with these objects, and with keys of its own. The snapshot also sets the defaults of
   * `kubernetesVersion`, `featureGates` and `nodes`.
   */
  readonly from?: SnapshotSource
  /**
   * The release to behave exactly like. By default the cluster is the latest one, but only warns about
   * some requests that Kubernetes refuses.
   */
  readonly kubernetesVersion?: KubernetesVersion
  /** Kubernetes' feature gates, such as `{ EnvFiles: true }`. */
  readonly featureGates?: Readonly<Record<string, boolean>>
  /**
   * - `process` (default): the processes of `skedia up`, with data in a temporary directory.
   * - `inproc`: everything in this process, with storage in memory.
   * - `sim`: the same in virtual time, which passes only while a call to the cluster is pending.
   */
  readonly isolation?: 'process' | 'inproc' | 'sim'
  /**
   * Local machines `n1`…, each with a node, a store member, an apiserver, a controller-manager and a
   * scheduler. It sets `members`, `apiservers` and `nodes`.
   */
  readonly machines?: 3 | 5
  /** Store members `m1`…; default 3. */
  readonly members?: 1 | 3 | 5
  /** The number of apiservers, named `a1`…. Default 1. */
  readonly apiservers?: number
  /** The number of nodes, named `n1`…. Default 1. */
  readonly nodes?: number
  /** `fake` (default) simulates pods. `runc` needs Linux and `isolation: 'process'`. */
  readonly runtime?: 'fake' | 'runc'
  /**
   * The storage of each PersistentVolumeClaim. Default `directory`. The faults `power-cut`, `full-disk` and
   * `bit-flip` need `disk`, which needs root and `runtime: 'runc'`.
   */
  readonly volumeType?: 'directory' | 'disk'
  /** OCI layouts or `docker save` archives, which are loaded before the manifests are applied. */
  readonly images?: readonly (string | URL)[]
  /** Further flags by component, as in the configuration file. Only with `isolation: 'process'`. */
  readonly extraArgs?: {
    readonly [Component in
      | 'store'
      | 'apiserver'
      | 'controllerManager'
      | 'scheduler'
      | 'kubelet'
      | 'proxy']?: Readonly<Record<string, string | number | boolean | readonly string[]>>
  }
  /** For `sim`: the same seed and the same calls give the same run. Default 1. */
  readonly seed?: number
  /** Applied before `startCluster()` resolves. See `Cluster.apply`. */
  readonly manifests?: readonly Manifest[]
  /** The startup timeout, and the default for every wait. Default 60,000. */
  readonly timeoutMs?: number
  /** Aborts the startup, or closes the cluster. */
  readonly signal?: AbortSignal
}

export interface WaitOptions {
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

export interface ProcessState {
  readonly name: string
  /**
   * The Raft role of a store member, `running` for other processes, or a failure such as `down` or `paused`.
   */
  readonly state: string
  /** Set for the scheduler and the controller-manager that lead. */
  readonly isLeading?: boolean | undefined
  /** Set while the process, or its machine, is cut off. */
  readonly isCut?: boolean | undefined
  /** Set for store members that respond. */
  readonly term?: number | undefined
  readonly commitIndex?: number | undefined
}

/**
 * A target is a process (`m1`, `a1`, `c1`, `s1`, `n1`), your own controller, or a role such as `leader`,
 * `follower`, `apiserver`, `scheduler` or `controller-manager`. With `machines`, `n1` is the whole machine.
 * `node/n1` is a node with its pods, and `pod/NAME` or `pod/NAMESPACE/NAME` is one pod. Simulated pods can
 * only be killed.
 */
export interface Faults {
  /**
   * SIGKILL. A process stays down until `start` or `heal`, and `n1` is only the kubelet here.
   * @returns the name of what it hit
   */
  kill(target: string): Promise<string>
  /** A node, or the machine of a process, falls silent and loses its memory, until `start` or `heal`. */
  powerOff(target: string): Promise<void>
  /** Like `powerOff`, and its volumes lose what was not synced. It needs `volumeType: 'disk'`. */
  powerCut(target: string): Promise<void>
  /**
   * Ends the kills, pauses and losses of power that keep the target from running, also those of its machine.
   */
  start(name: string): Promise<void>
  /** SIGSTOP, until `resume` or `heal`. @returns the name of what it hit */
  pause(target: string): Promise<string>
  resume(name: string): Promise<void>
  /** Drops all traffic of the target until `heal`. @returns the name of what it hit */
  cut(target: string): Promise<string>
  /**
   * Drops the traffic between the groups until `heal`. `api` stands for the control plane, and `rest` for the
   * other members, machines, nodes or pods, whichever the other groups name. Anything else reaches all
   * groups.
   */
  partition(groups: readonly (readonly string[] | 'rest')[]): Promise<void>
  /**
   * Begins and ends each fault on time, counted from this call. `faults({ targets })` of `skedia/testing`
   * generates such schedules. @returns the faults that hit something, with their times by `Cluster.nowMs`
   */
  run(
    schedule: WrittenSchedule,
    options?: {
      /** Called when a fault has taken effect, with an infinite `endMs`, and again when it has ended. */
      readonly onInjection?: (injection: Injection) => void
    },
  ): Promise<readonly Injection[]>
  /**
   * Steps the wall clock of the cluster and of your controllers, forwards or backwards. Timers are not
   * affected, and `heal` does not undo it. @throws unless the isolation is `sim`
   */
  stepClock(offsetMs: number): Promise<void>
  /** Undoes every fault. */
  heal(): Promise<void>
}

export interface Cluster {
  /** An administrator's client: `cluster.client.resource(resources.pods, 'default').list()`. */
  readonly client: ApiClient
  /** The administrator's kubeconfig, as YAML. @throws in `sim`, which has no address */
  readonly kubeconfig: string
  /** A file with that kubeconfig, which is removed when the cluster closes. @throws in `sim` */
  readonly kubeconfigPath: string
  readonly faults: Faults
  /**
   * Server-side apply: namespaces and CustomResourceDefinitions first. Resolves when the new kinds are
   * served.
   */
  apply(...manifests: readonly Manifest[]): Promise<void>
  /** Opens a client with its own identity, faults and request log. */
  connect(options?: ConnectOptions): Promise<Connection>
  /** Runs a controller as the process `name`. It restarts when it exits, and `faults.kill` can stop it. */
  runController(name: string, program: ControllerProgram, options?: ConnectOptions): Promise<Controller>
  /**
   * Checks an invariant now and after every write by any client. After a violation the cluster's methods
   * reject; `close` rejects if no other method has.
   */
  invariant(name: string, check: Invariant): Promise<void>
  snapshot(): Promise<ClusterSnapshot>
  /**
   * Undoes every fault, and returns the objects to a snapshot. The address and credentials stay, and watches
   * see ordinary changes.
   */
  reset(snapshot: SnapshotSource): Promise<void>
  status(): Promise<readonly ProcessState[]>
  /** Waits for a store leader other than `not`. @returns its name */
  leader(options?: WaitOptions & { readonly not?: string }): Promise<string>
  /**
   * Calls `probe` until it returns a truthy value; an error counts as "not yet".
   * @throws after the timeout, with the last error and the state of every process
   */
  waitFor<T>(
    what: string,
    probe: () => T | Promise<T>,
    options?: WaitOptions,
  ): Promise<Exclude<NonNullable<T>, false>>
  /** Reads the cluster's monotonic clock. */
  nowMs(): number
  /** Uses the cluster's clock, which is virtual in `sim`. There, a long sleep skips idle time. */
  sleep(durationMs: number): Promise<void>
  /** Stops everything and removes all data. Idempotent. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

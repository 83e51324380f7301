/** What `startCluster()` takes and gives. docs/testing.md is the manual. */
import type { ApiClient } from '../client/api-client.ts'

/** An object, or the path of a YAML or JSON file, or of a folder of such files. */
export type Manifest =
  | string
  | URL
  | { readonly apiVersion: string; readonly kind: string }
  | Readonly<Record<string, unknown>>

export interface ClusterOptions {
  /**
   * - `process` (default): the processes of `skedia up`, with data in a temporary folder.
   * - `inproc`: everything in this process, with storage in memory.
   * - `sim`: the same in virtual time, which passes only while a call to the cluster is pending.
   */
  readonly isolation?: 'process' | 'inproc' | 'sim'
  /** Store members `m1`…; default 3. */
  readonly members?: 1 | 3 | 5
  /** `a1`…; default 1. */
  readonly apiservers?: number
  /** `n1`…; default 1. */
  readonly nodes?: number
  /** `fake` (default): pods only pretend to run. `runc` needs Linux and `isolation: 'process'`. */
  readonly runtime?: 'fake' | 'runc'
  /** For `sim`: the same seed and the same calls give the same run. Default 1. */
  readonly seed?: number
  /** Applied before the cluster is handed over; see `Cluster.apply`. */
  readonly manifests?: readonly Manifest[]
  /** For the start, and the default of every wait. Default 60,000. */
  readonly timeoutMs?: number
  /** Ends the start, or closes the cluster. */
  readonly signal?: AbortSignal
}

export interface WaitOptions {
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

export interface ProcessState {
  readonly name: string
  /**
   * Of a store member its role in Raft, of others `running`; or what is wrong, such as `down` and `paused`.
   */
  readonly state: string
  /** Of a store member that answers. */
  readonly term?: number | undefined
  readonly commitIndex?: number | undefined
}

/** A target is `leader` or the name of a process: `m1`, `a1`, `c1`, `s1`, `n1`. */
export interface Faults {
  /** SIGKILL; it stays down until `start` or `heal`. @returns the name of the process */
  kill(target: string): Promise<string>
  start(name: string): Promise<void>
  /** SIGSTOP, until `resume` or `heal`. @returns the name of the process */
  pause(target: string): Promise<string>
  resume(name: string): Promise<void>
  /**
   * Store members of different groups stop hearing each other, until `heal`. Apiservers still reach all of
   * them. `rest` is every member that no group names.
   */
  partition(groups: readonly (readonly string[] | 'rest')[]): Promise<void>
  /** Undoes every fault. */
  heal(): Promise<void>
}

export interface Cluster {
  /** With the administrator's rights: `cluster.client.resource(resources.pods, 'default').list()`. */
  readonly client: ApiClient
  /** The administrator's kubeconfig, as YAML. @throws in `sim`, which has no address */
  readonly kubeconfig: string
  /** A file with the same text, until the cluster is closed. @throws in `sim` */
  readonly kubeconfigPath: string
  readonly faults: Faults
  /**
   * Server-side apply: namespaces and CustomResourceDefinitions first. Resolves when the new kinds are
   * served.
   */
  apply(...manifests: readonly Manifest[]): Promise<void>
  status(): Promise<readonly ProcessState[]>
  /** Waits until a store member leads, another than `not` if that is given. @returns its name */
  leader(options?: WaitOptions & { readonly not?: string }): Promise<string>
  /**
   * Calls `probe` until it gives something truthy; an error counts as "not yet".
   * @throws after the timeout, with the last error and the state of every process
   */
  waitFor<T>(
    what: string,
    probe: () => T | Promise<T>,
    options?: WaitOptions,
  ): Promise<Exclude<NonNullable<T>, false>>
  /** By the cluster's clock, so in `sim` by virtual time. */
  sleep(durationMs: number): Promise<void>
  /** Ends everything and removes all data. Idempotent. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/**
 * A benchmark subject: a three-member cluster and a client protocol. All clusters run at once on the same
 * disk, but only one is under load at a time.
 */
import type { FaultActor } from '../../../lib/faults/actions.ts'

/** A process of a cluster. */
export interface MemberProcess {
  readonly index: number
  readonly name: string
  readonly pid: number
  /** Where clients connect. */
  readonly clientPort: number
}

export interface MeasuredCluster extends FaultActor {
  /** `skedia`, `etcd`. */
  readonly name: string
  readonly members: readonly MemberProcess[]
  /** Resolves once there is a leader. */
  leader(): Promise<MemberProcess>
  /** Whether the member serves serializable reads. */
  isServing(member: MemberProcess): Promise<boolean>
  /** Ends all processes and removes their data. */
  close(): Promise<void>
}

export interface KeyedValue {
  readonly key: string
  readonly value: Uint8Array
}

/** Store operations over one protocol. Each call is one request, and rejects if it fails. */
export interface BenchDriver {
  /** `native`, `gRPC`. */
  readonly protocol: string
  put(key: string, value: Uint8Array): Promise<void>
  /** Up to 128 puts in one transaction. */
  putMany(puts: readonly KeyedValue[]): Promise<void>
  /**
   * Kubernetes' optimistic write: put if the modRevision is unchanged, otherwise read. Returns the new one.
   */
  update(key: string, value: Uint8Array, modRevision: number): Promise<number>
  get(key: string, isSerializable: boolean): Promise<void>
  /** Lists one page of keys with a prefix, starting at `from`. Returns their number. */
  list(prefix: string, from: string, limit: number): Promise<number>
  /** Watches a key; resolves when events will be seen. */
  watch(key: string, onEvent: () => void): Promise<void>
  close(): Promise<void>
}

/** A cluster under one protocol. */
export interface BenchSubject {
  /** `skedia native`, `skedia gRPC`, `etcd gRPC`. */
  readonly label: string
  readonly cluster: MeasuredCluster
  /** A fresh client of all members. */
  connect(): Promise<BenchDriver>
}

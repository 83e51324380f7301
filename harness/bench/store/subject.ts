/**
 * What the store's bench compares: a cluster of three members, and clients that speak one protocol to it.
 * Both clusters run at the same time on the same disk; only one is loaded at a time.
 */

/** A process of a cluster. */
export interface MemberProcess {
  readonly name: string
  pid: number
  /** Where clients connect. */
  readonly clientPort: number
}

export interface Cluster {
  /** `skedia`, `etcd`. */
  readonly name: string
  readonly members: readonly MemberProcess[]
  /** Resolves when one leads. */
  leader(): Promise<MemberProcess>
  /** Starts a member that has ended, with the data that it has; resolves when its process runs. */
  restart(member: MemberProcess): void
  /** Whether the member answers reads of its own state. */
  isServing(member: MemberProcess): Promise<boolean>
  /** Cuts a member's links so that bytes vanish; undefined where that cannot be done without root. */
  readonly cut: ((member: MemberProcess) => Promise<void>) | undefined
  readonly heal: ((member: MemberProcess) => Promise<void>) | undefined
  /** Ends all processes and removes their data. */
  close(): Promise<void>
}

export interface KeyedValue {
  readonly key: string
  readonly value: Uint8Array
}

/** What the load does, over one protocol. Every call is one request; it rejects when the request fails. */
export interface Driver {
  /** `native`, `gRPC`. */
  readonly protocol: string
  put(key: string, value: Uint8Array): Promise<void>
  /** Up to 128 puts in one transaction. */
  putMany(puts: readonly KeyedValue[]): Promise<void>
  /**
   * Kubernetes' optimistic write: put if the modRevision still is this one, else read. Resolves with the new
   * one.
   */
  update(key: string, value: Uint8Array, modRevision: number): Promise<number>
  get(key: string, isSerializable: boolean): Promise<void>
  /** Keys with a prefix, from one on, as a list that is continued. Resolves with how many were given. */
  list(prefix: string, from: string, limit: number): Promise<number>
  /** Watches a key; resolves when events will be seen. */
  watch(key: string, onEvent: () => void): Promise<void>
  close(): Promise<void>
}

/** A cluster under one protocol. */
export interface Subject {
  /** `skedia native`, `skedia gRPC`, `etcd gRPC`. */
  readonly label: string
  readonly cluster: Cluster
  /** A fresh client of all members. */
  connect(): Promise<Driver>
}

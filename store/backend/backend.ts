/**
 * The storage interface for applied state: ordered keys, atomic batches, snapshots and checkpoints. `level/`
 * implements it with LevelDB and `memory/` for the simulation. Both must pass `backend.conformance.ts`.
 *
 * A write returns immediately and is visible to all later reads. Everything written before a successful
 * checkpoint survives power loss. Of the later batches, *any subset* may survive, each atomically, because
 * LevelDB 1.20 closes its log without syncing when it switches memtables. Recovery must therefore roll back
 * to the checkpoint and replay the Raft log (see `machine/state-machine.ts`).
 */
import type { BackendError } from '../errors.ts'

export interface BackendWrite {
  readonly key: Uint8Array
  /** Undefined deletes the key. The backend takes ownership of the bytes. */
  readonly value: Uint8Array | undefined
}

/** Returns a write's size in bytes, plus 256 for the fixed cost of a call and its objects. */
export function writeCostBytes({ key, value }: BackendWrite): number {
  return 256 + key.length + (value?.length ?? 0)
}

export interface BackendRange {
  readonly start: Uint8Array
  /** Exclusive. */
  readonly end: Uint8Array
}

export type BackendEntry = readonly [key: Uint8Array, value: Uint8Array]

/** A consistent point-in-time view. It pins disk space until it is closed. */
export interface BackendSnapshot {
  get(key: Uint8Array): Uint8Array | undefined
  close(): void
}

export interface BackendStatus {
  /** Approximate size on disk. */
  readonly sizeBytes: number
  /** The total `writeCostBytes` the writes still buffered in memory. */
  readonly pendingBytes: number
  /** While the disk is full, writes are buffered in memory and reads continue. Clears automatically. */
  readonly isFull: boolean
}

export interface Backend {
  /** Reads the latest value synchronously. @throws BackendError */
  get(key: Uint8Array): Uint8Array | undefined
  /** One atomic batch. */
  write(batch: readonly BackendWrite[]): void
  /**
   * Makes all earlier writes durable in the background, then calls `done` asynchronously. Only one checkpoint
   * may run at a time. After an error, assume that nothing new is durable.
   */
  checkpoint(done: (error: BackendError | undefined) => void): void
  /** Rewrites a range's files in the background to reclaim space, then calls `done` asynchronously. */
  compactRange(range: BackendRange, done: (error: BackendError | undefined) => void): void
  openSnapshot(): BackendSnapshot
  /** All entries of a range in key order, batch by batch; sees all writes made before the call. */
  scan(range: BackendRange): AsyncIterable<readonly BackendEntry[]>
  status(): BackendStatus
  /** Waits for pending operations and releases the files. Idempotent. Unsynced batches may be lost. */
  close(): Promise<void>
}

/**
 * Opens the databases of one member's state. A database is a directory; a snapshot install makes a new one.
 */
export interface BackendHost {
  /** @throws BackendError `locked`, `corrupt`, `io` */
  open(database: string, events: BackendEvents): Promise<Backend>
  /** Names of the databases that exist, sorted. */
  list(): Promise<readonly string[]>
  remove(database: string): Promise<void>
}

export interface BackendEvents {
  /** Called on a permanent disk failure other than lack of space. The member must halt. */
  readonly onFailure: (error: BackendError) => void
}

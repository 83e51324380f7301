/**
 * The interface of the replicated state machine. The store implements it, and Raft depends on nothing else in
 * the store.
 *
 * All calls come from one event loop and are never reentrant. The writes of `apply` may reach the disk
 * later, but must be visible to reads as soon as it has ended.
 */
import type { Sliced } from '../lib/platform/async/slices.ts'
import type { Lineage } from './lineage.ts'
import type { RaftMember } from './raft-node.ts'
import type { ConfState, Entry, LogIndex, MemberId, Term } from './types.ts'

export interface SnapshotMeta {
  readonly index: LogIndex
  readonly term: Term
  readonly confState: ConfState
}

/** A consistent copy of the applied state, read in chunks. Opaque to Raft. */
export interface SnapshotReader {
  readonly meta: SnapshotMeta
  /** The next chunk, about `bytesMax` long; undefined at the end. @throws when the state cannot be read */
  read(bytesMax: number): Uint8Array | undefined
  close(): void
}

/** Stages a snapshot's chunks. The old state stays in use until `finish` replaces it atomically. */
export interface SnapshotWriter {
  write(chunk: Uint8Array): void
  /** Verifies the snapshot, syncs it and switches to it. On error, the old state is unchanged. */
  finish(done: (error: Error | undefined) => void): void
  abort(): void
}

export interface AppliedEntry {
  readonly entry: Entry
  /**
   * The configuration from this entry on. Set for a `conf-change` and for entry 1; store it with the entry.
   */
  readonly confState?: ConfState
  /** The proposer's `ConfChange.context`, if the change took effect. */
  readonly context?: Uint8Array
}

/** The replicated members and their addresses. Immutable: each change creates a new object. */
export interface PeerDirectory {
  readonly members: readonly RaftMember[]
  /** Ids of removed members, which are never reused. */
  readonly removed: ReadonlySet<MemberId>
}

export interface StateMachine {
  /** Returns the last applied entry (index 0, term 0 if none) and the configuration stored with it. */
  applied(): { readonly index: LogIndex; readonly term: Term; readonly confState: ConfState | undefined }
  /** Returns `extendLineage` over all applied entries. Checkpoints and snapshots must include it. */
  lineage(): Lineage
  /** The highest index that an earlier run is known to have applied. It may be ahead of `applied()`. */
  readonly appliedBeforeRestart: number
  /**
   * Returns the highest index whose effects survive power loss. The WAL keeps every later entry. It may lag
   * far behind `applied().index` but never exceeds it.
   */
  durableIndex(): LogIndex
  /**
   * Applies committed entries, continuing from the applied index without gaps or repeats. Every entry, even
   * an empty or rejected one, must update the stored applied index atomically with its data.
   *
   * Between its slices Raft keeps running, but applies nothing else, and opens and installs no snapshot.
   * @throws on any failure; the member halts rather than diverge
   */
  apply(entries: readonly AppliedEntry[]): Sliced
  /** Starts a background checkpoint that raises `durableIndex()` to at least the current applied index. */
  checkpoint(done: (error: Error | undefined) => void): void
  /**
   * Returns the peers as of the applied index, as the same object until they change. If it is undefined or
   * lacks a member, Raft uses the addresses given at startup.
   */
  peers(): PeerDirectory | undefined
  openSnapshot(): SnapshotReader
  beginInstall(meta: SnapshotMeta): SnapshotWriter
}

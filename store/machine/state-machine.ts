/**
 * Implements Raft's `StateMachine` by connecting the replicated state (`apply.ts`) to its backend.
 *
 *   entry → StoreState.apply → records ─┬─▶ change log (memory) ─▶ watchers
 *                                       └─▶ one backend batch, which includes the log index
 *
 * The backend can silently lose any batch since the last checkpoint, so its stored applied index cannot be
 * trusted. At startup the state rolls back to the checkpoint and Raft replays the WAL from there, which
 * deterministically rewrites the same records. `durableIndex` tells Raft how much WAL to keep.
 *
 *   checkpoint: backend.checkpoint (flush) → checkpoint file, with the metadata → durableIndex
 */
import { asError, assert, messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { Lineage } from '../../raft/lineage.ts'
import type {
  AppliedEntry,
  PeerDirectory,
  SnapshotMeta,
  SnapshotReader,
  SnapshotWriter,
  StateMachine,
} from '../../raft/state-machine.ts'
import type { ConfState, LogIndex, Term } from '../../raft/types.ts'
import type { Backend, BackendHost } from '../backend/backend.ts'
import type { RecordChange, RevisionChanges } from '../mvcc/mvcc.ts'
import { isLastOfRevision, type RecordWithId, recordKeyText, type RecordId } from '../mvcc/record.ts'
import type { StoredRecords } from '../records/stored-records.ts'
import type { ChangeLog } from '../watch/change-log.ts'
import type { EntryOutcome, StoreState } from './apply.ts'
import {
  type CheckpointFile,
  readCheckpointFile,
  writeCheckpointFile,
  writeCheckpointFileSoon,
} from './checkpoint-file.ts'
import { encodeMetadata } from './metadata.ts'
import { type StateDigest, stateDigestOf, RecentDigests } from './recent-digests.ts'
import { SnapshotInstall } from './snapshot-install.ts'
import { openSnapshotReader, type SnapshotReaderOptions } from './snapshot-reader.ts'
import { appliedWrite, newStateOn, type StateOnBackend } from './state-on-backend.ts'

/** Callbacks from the state machine to the server. */
export interface MachineListener {
  /** Whether a local request is waiting for this entry's results. */
  wantsResults: (index: LogIndex, term: Term) => boolean
  /** Called after entries are applied and their records are submitted to the backend. */
  onApplied: (outcomes: readonly EntryOutcome[], changes: readonly RevisionChanges[]) => void
  /** Called after a snapshot replaces the state. */
  onReplaced: () => void
}

/** A batch is written once it reaches this size, even partway through an `apply` call. */
const batchBytesMax = tunable('backend batch bytes', 1024 * 1024, [1, 300])
const batchRecordsMax = tunable('backend batch records', 8192, [2, 3])

export type MachinePlatform = Pick<Platform, 'disk' | 'log' | 'fatal'>

export interface MachineOptions {
  /** The member's data directory. */
  readonly directory: string
  readonly host: BackendHost
}

/** The active state and its database. */
export interface CurrentState extends StateOnBackend {
  readonly database: string
}

export class StoreMachine implements StateMachine {
  /** The highest index found in the backend at startup. The state is stale until replay reaches it. */
  readonly appliedBeforeRestart: number
  readonly #platform: MachinePlatform
  readonly #options: MachineOptions
  readonly #changeLog: ChangeLog
  readonly #digests = new RecentDigests()
  #listener: MachineListener | undefined
  #current: CurrentState
  /**
   * The highest database number so far. Numbers are not reused: an old database may still be being deleted.
   */
  #lastDatabase: number
  #durableIndex: LogIndex
  /** The checkpoint in progress. */
  #checkpoint:
    | {
        /** Callers that arrived after this checkpoint started, and therefore need the next one. */
        readonly waiting: ((error: Error | undefined) => void)[]
        /** A snapshot install that is waiting for this checkpoint to finish. */
        install: (() => void) | undefined
      }
    | undefined
  /** Set during `apply`, and holds the callbacks that wait for its end. */
  #afterApply: (() => void)[] | undefined
  #isClosed = false

  /** Use `openStoreMachine`. */
  constructor(
    platform: MachinePlatform,
    options: MachineOptions,
    opened: {
      readonly current: CurrentState
      readonly changeLog: ChangeLog
      readonly appliedBeforeRestart: number
    },
  ) {
    this.#platform = platform
    this.#options = options
    this.#current = opened.current
    this.#lastDatabase = Number(opened.current.database.slice('db-'.length))
    this.#changeLog = opened.changeLog
    this.#durableIndex = opened.current.state.index
    this.appliedBeforeRestart = opened.appliedBeforeRestart
  }

  /** `createService` subscribes before Raft starts. A restore from a snapshot file has no listener. */
  listen(listener: MachineListener): void {
    assert(this.#listener === undefined, 'the state machine already has a listener')
    this.#listener = listener
  }

  /** Call before reading, hashing or copying the key space, which must not show half of a transaction. */
  assertConsistent(): void {
    assert(!this.isApplying, () => `the state is read while entry ${this.state.index} is being applied`)
  }

  /** The digest after an entry. Undefined unless the entry is among the last that this process applied. */
  digestAfter(index: number): StateDigest | undefined {
    this.assertConsistent()
    return index === this.state.index ? stateDigestOf(this.state) : this.#digests.after(index)
  }

  /** The current state, which may be partway through an entry; see `isApplying`. */
  get state(): StoreState {
    return this.#current.state
  }

  get backend(): Backend {
    return this.#current.backend
  }

  get records(): StoredRecords {
    return this.#current.records
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Between two slices of `apply` the state may contain half of a transaction, and must not be served. */
  get isApplying(): boolean {
    return this.#afterApply !== undefined
  }

  /** Calls `run` now, or as soon as `isApplying` is false. */
  whenConsistent(run: () => void): void {
    if (this.#afterApply) this.#afterApply.push(run)
    else run()
  }

  applied(): { readonly index: LogIndex; readonly term: Term; readonly confState: ConfState | undefined } {
    const { index, term, confState } = this.state
    return { index, term, confState }
  }

  lineage(): Lineage {
    return this.state.lineage
  }

  peers(): PeerDirectory {
    return this.state.members.peerDirectory()
  }

  durableIndex(): LogIndex {
    return this.#durableIndex
  }

  /** Applies committed entries, then notifies the listener once. */
  *apply(entries: readonly AppliedEntry[]): Sliced {
    if (this.#isClosed) return
    assert(!this.isApplying, 'entries are applied while others still are')
    const waiting: (() => void)[] = []
    this.#afterApply = waiting
    const slice = new Slice()
    const outcomes: EntryOutcome[] = []
    const revisions: RevisionChanges[] = []
    let batch: RecordWithId[] = []
    let bytes = 0
    const sink = (changes: RevisionChanges): void => {
      bytes += this.#addToBatch(changes, batch)
      revisions.push(changes)
    }
    for (const applied of entries) {
      const { index, term } = applied.entry
      assert(index === this.state.index + 1, () => `entry ${index} is applied after ${this.state.index}`)
      const wantsResults = this.#listener?.wantsResults(index, term) ?? false
      outcomes.push(yield* this.state.apply(applied, wantsResults, sink, slice))
      this.#digests.record(this.state)
      if (bytes >= batchBytesMax()) {
        yield* this.#write(batch)
        batch = []
        bytes = 0
      }
    }
    yield* this.#write(batch)
    this.#afterApply = undefined
    this.#listener?.onApplied(outcomes, revisions)
    for (const run of waiting) run()
  }

  /** Returns the bytes added. Until the batch is written, its records are read from the change log. */
  #addToBatch(revision: RevisionChanges, batch: RecordWithId[]): number {
    let bytes = 0
    for (const change of revision.changes) {
      batch.push(change)
      bytes += change.record.length
    }
    this.#changeLog.push(revision)
    return bytes
  }

  /** Each block stores the applied index. A batch without records stores it under a separate key. */
  *#write(batch: readonly RecordWithId[]): Sliced {
    const { state, records, backend } = this.#current
    if (batch.length === 0) backend.write([appliedWrite(state)])
    for (let from = 0; from < batch.length; from += batchRecordsMax()) {
      if (from > 0) yield
      backend.write(records.append(batch.slice(from, from + batchRecordsMax()), state.index))
    }
    this.#changeLog.stored()
  }

  /**
   * Returns a revision's changes from memory or the backend. The revision must not be below the compact
   * revision, for which only the surviving changes are returned.
   */
  changesAt(revision: number): { readonly changes: Iterable<RecordChange> } {
    return this.#changeLog.get(revision) ?? { changes: this.#storedChanges(revision) }
  }

  *#storedChanges(revision: number): Generator<RecordChange> {
    const { mvcc } = this.state
    // A transaction may put and then delete a key, so the previous record can be in the same revision.
    const before = new Map<string, RecordId>()
    const read = (sub: number): RecordChange => {
      const record = mvcc.readAt({ main: revision, sub })
      const key = recordKeyText(record)
      const previous = before.get(key) ?? mvcc.recordIdBefore(key, revision)
      before.set(key, { main: revision, sub })
      return { main: revision, sub, key, record, previous }
    }
    sometimes('store: a watch reads the compact revision from the backend', revision === mvcc.compactRevision)
    if (revision === mvcc.compactRevision) {
      for (const sub of mvcc.survivingSubs) yield read(sub)
      return
    }
    // Revision 1 is the empty store.
    for (let sub = 0, isLast = revision === 1; !isLast; sub += 1) {
      const change = read(sub)
      isLast = isLastOfRevision(change.record)
      yield change
    }
  }

  checkpoint(done: (error: Error | undefined) => void): void {
    if (this.isApplying) return this.whenConsistent(() => this.checkpoint(done))
    if (this.#checkpoint) {
      // The running checkpoint may not cover the caller's writes, so wait for the next one.
      sometimes('store: a checkpoint waits for another')
      this.#checkpoint.waiting.push(done)
      return
    }
    const { backend, state, database } = this.#current
    this.#checkpoint = { waiting: [], install: undefined }
    const { index } = state
    const metadata = encodeMetadata(state, { withTables: true })
    const end = (error: Error | undefined) => {
      if (this.#isClosed) return
      if (!error) this.#durableIndex = index
      this.#endCheckpoint(done, error)
    }
    backend.checkpoint((error) => {
      if (error || this.#isClosed) end(error)
      else
        writeCheckpointFileSoon(this.#platform.disk, this.#options.directory, {
          file: { database, index, metadata },
          done: end,
        })
    })
  }

  #endCheckpoint(done: (error: Error | undefined) => void, failure: Error | undefined): void {
    const { waiting = [], install } = this.#checkpoint ?? {}
    this.#checkpoint = undefined
    done(failure)
    install?.()
    if (waiting.length > 0) this.checkpoint((error) => waiting.forEach((each) => each(error)))
  }

  openSnapshot(): SnapshotReader {
    return openSnapshotReader(this.snapshotSource())
  }

  /** Returns the current state with a matching backend snapshot. */
  snapshotSource(): SnapshotReaderOptions {
    this.assertConsistent()
    const { state, records, database } = this.#current
    return { state, snapshot: records.openSnapshot(), path: this.#path(database) }
  }

  #path(database: string): string {
    return `${this.#options.directory}/${database}`
  }

  beginInstall(meta: SnapshotMeta): SnapshotWriter {
    const { host } = this.#options
    this.#lastDatabase += 1
    const database = `db-${this.#lastDatabase}`
    const path = this.#path(database)
    const remove = (backend: Backend, name: string) => {
      backend
        .close()
        .then(() => host.remove(name))
        .catch((error: unknown) =>
          this.#platform.log.warn('cannot remove old state', { path, error: messageOf(error) }),
        )
    }
    return new SnapshotInstall(meta, {
      openFresh: async () => {
        await host.remove(database)
        return host.open(database, { onFailure: this.#platform.fatal })
      },
      newState: (backend) =>
        newStateOn(backend, { path, changeLog: this.#changeLog, fatal: this.#platform.fatal }),
      discard: (backend) => remove(backend, database),
      afterCheckpoint: (install) => {
        sometimes('store: an install waits for a checkpoint', this.#checkpoint !== undefined)
        if (this.#checkpoint) this.#checkpoint.install = install
        else install()
      },
      switchTo: (next, metadata) => {
        if (this.#isClosed) throw new Error('the member is closing')
        const { index } = next.state
        if (!this.#switchCheckpointFile({ database, index, metadata })) return
        const old = this.#current
        this.#current = { database, ...next }
        this.#durableIndex = index
        this.#changeLog.clear()
        remove(old.backend, old.database)
        this.#listener?.onReplaced()
      },
    })
  }

  /**
   * Points the checkpoint file at a new database.
   * @returns false if the file was replaced but the directory sync failed. The next start may find either
   * version, so both databases must be kept and the member must halt.
   * @throws FilesError if the old file is still in place
   */
  #switchCheckpointFile(file: CheckpointFile): boolean {
    const { disk, fatal } = this.#platform
    const { directory } = this.#options
    try {
      writeCheckpointFile(disk, directory, file)
      return true
    } catch (error) {
      if (readCheckpointFile(disk, directory)?.database !== file.database) throw error
      fatal(asError(error))
      return false
    }
  }

  /** Takes a final checkpoint to avoid replay at the next start, then closes the backend. Idempotent. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    // Take no checkpoint during an `apply`. Raft has stopped, so the next start replays those entries.
    const error = this.isApplying
      ? undefined
      : await new Promise<Error | undefined>((resolve) => this.checkpoint(resolve))
    if (error)
      this.#platform.log.warn('the last checkpoint failed; the next start replays the WAL', {
        error: error.message,
      })
    this.#isClosed = true
    await this.backend.close()
  }
}

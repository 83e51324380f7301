/**
 * Binds the replicated state (`apply.ts`) to its backend and gives it to Raft.
 *
 *   entry → StoreState.apply → records ─┬─▶ change log (memory) ─▶ watchers
 *                                       └─▶ ONE backend batch that tells its log index
 *
 * Durability. The backend may lose un-checkpointed batches from the middle and still open without a word,
 * so the applied index that it holds proves nothing. At boot the state goes back to the last checkpoint
 * named by the checkpoint file, ignores every later record, and Raft replays its WAL from there; replay is
 * deterministic and writes the same bytes to the same keys again. The WAL is kept for that (`durableIndex`).
 *
 *   checkpoint: backend.checkpoint (flush) → checkpoint file, with all small state → durableIndex
 */
import { assert } from '../platform/assert.ts'
import type { Powers } from '../platform/powers.ts'
import type {
  AppliedEntry,
  PeerBook,
  SnapshotMeta,
  SnapshotReader,
  SnapshotWriter,
  StateMachine,
} from '../raft/state-machine.ts'
import type { ConfState, LogIndex, Term } from '../raft/types.ts'
import type { EntryOutcome, StoreState } from './apply.ts'
import type { Backend, BackendHost } from './backend/backend.ts'
import {
  type CheckpointFile,
  readCheckpointFile,
  writeCheckpointFile,
  writeCheckpointFileSoon,
} from './checkpoint-file.ts'
import type { RevisionChanges } from './mvcc/mvcc.ts'
import { isLastOfRevision, type PlacedRecord, recordKeyText, type RecordPlace } from './mvcc/record.ts'
import { SnapshotInstall } from './snapshot-install.ts'
import { openSnapshotReader, type SnapshotReaderOptions } from './snapshot-reader.ts'
import { appliedWrite, newStateOn, type StateOnBackend } from './state-on-backend.ts'
import type { ChangeLog } from './watch/change-log.ts'
import { encodeStatePoint } from './state-codec.ts'
import type { StoredRecords } from './records/stored-records.ts'

/** What the server hears from the state machine. */
export interface MachineListener {
  /** Whether somebody waits for what the entry comes to. */
  wantsResults: (index: LogIndex, term: Term) => boolean
  /** After entries have been applied and written. */
  onApplied: (outcomes: readonly EntryOutcome[], changes: readonly RevisionChanges[]) => void
  /** A snapshot took the state's place. */
  onReplaced: () => void
}

/** A batch is written when it holds about so many bytes, also in the middle of one apply. */
const batchBytesMax = 1024 * 1024

export type MachinePowers = Pick<Powers, 'disk' | 'log' | 'fatal'>

export interface MachineOptions {
  /** The member's data directory. */
  readonly directory: string
  readonly host: BackendHost
}

/** The state that serves, and where it lies. */
export interface StateInForce extends StateOnBackend {
  readonly generation: string
}

export class StoreMachine implements StateMachine {
  /** The entry that this member had applied in its last life; the state may be older until it is reached again. */
  readonly lastLifeIndex: number
  readonly #powers: MachinePowers
  readonly #options: MachineOptions
  readonly #log: ChangeLog
  #listener: MachineListener | undefined
  #inForce: StateInForce
  /** The highest number that a generation ever had here. None is used twice: an older one may still be going. */
  #lastGeneration: number
  #durableIndex: LogIndex
  /** The one under way. */
  #checkpoint:
    | {
        /** They get the next one. */
        readonly waiting: ((error: Error | undefined) => void)[]
        /** Puts another state in force. */
        install: (() => void) | undefined
      }
    | undefined
  #isClosed = false

  /** Use `openStoreMachine`. */
  constructor(
    powers: MachinePowers,
    options: MachineOptions,
    opened: {
      readonly inForce: StateInForce
      readonly log: ChangeLog
      readonly lastLifeIndex: number
    },
  ) {
    this.#powers = powers
    this.#options = options
    this.#inForce = opened.inForce
    this.#lastGeneration = Number(opened.inForce.generation.slice('db-'.length))
    this.#log = opened.log
    this.#durableIndex = opened.inForce.state.index
    this.lastLifeIndex = opened.lastLifeIndex
  }

  /** A machine that serves clients has one listener. One that restores a snapshot file has none. */
  listen(listener: MachineListener): void {
    assert(this.#listener === undefined, 'the state machine has a listener already')
    this.#listener = listener
  }

  get state(): StoreState {
    return this.#inForce.state
  }

  get backend(): Backend {
    return this.#inForce.backend
  }

  get records(): StoredRecords {
    return this.#inForce.records
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  applied(): { readonly index: LogIndex; readonly term: Term; readonly confState: ConfState | undefined } {
    const { index, term, confState } = this.state
    return { index, term, confState }
  }

  peers(): PeerBook {
    return this.state.members.book()
  }

  durableIndex(): LogIndex {
    return this.#durableIndex
  }

  apply(entries: readonly AppliedEntry[]): void {
    if (this.#isClosed) return
    const outcomes: EntryOutcome[] = []
    const revisions: RevisionChanges[] = []
    let batch: PlacedRecord[] = []
    let bytes = 0
    for (const applied of entries) {
      const { index, term } = applied.entry
      assert(index === this.state.index + 1, () => `entry ${index} is applied after ${this.state.index}`)
      const wantsResults = this.#listener?.wantsResults(index, term) ?? false
      const outcome = this.state.apply(applied, wantsResults, (changes) => {
        bytes += this.#record(changes, batch)
        revisions.push(changes)
      })
      outcomes.push(outcome)
      if (bytes >= batchBytesMax) {
        this.#write(batch)
        batch = []
        bytes = 0
      }
    }
    this.#write(batch)
    this.#listener?.onApplied(outcomes, revisions)
  }

  #record(revision: RevisionChanges, batch: PlacedRecord[]): number {
    let bytes = 0
    for (const change of revision.changes) {
      batch.push(change)
      bytes += change.record.length
    }
    this.#log.push(revision)
    return bytes
  }

  #write(batch: readonly PlacedRecord[]): void {
    const { state, records, backend } = this.#inForce
    backend.write(batch.length > 0 ? records.additions(batch, state.index) : [appliedWrite(state)])
    this.#log.stored()
  }

  /** The changes of a revision that has not been compacted, from memory or the backend; of the compact one, what is left. */
  changesAt(revision: number): RevisionChanges {
    const held = this.#log.get(revision)
    if (held) return held
    const { mvcc } = this.state
    const changes: RevisionChanges['changes'][number][] = []
    // A transaction may put a key and delete it: the record before is then one of its own.
    const before = new Map<string, RecordPlace>()
    const add = (sub: number): Uint8Array => {
      const record = mvcc.readAt({ main: revision, sub })
      const key = recordKeyText(record)
      const previous = before.get(key) ?? mvcc.placeBefore(key, revision)
      changes.push({ main: revision, sub, key, record, previous })
      before.set(key, { main: revision, sub })
      return record
    }
    if (revision === mvcc.compactRevision) mvcc.subsLeft.forEach(add)
    // Revision 1 is the empty store.
    else if (revision > 1) for (let sub = 0; !isLastOfRevision(add(sub)); ) sub += 1
    return { revision, changes }
  }

  checkpoint(done: (error: Error | undefined) => void): void {
    if (this.#checkpoint) {
      // The one under way may have begun before what the caller wants covered: it gets the next one.
      this.#checkpoint.waiting.push(done)
      return
    }
    const { backend, state, generation } = this.#inForce
    this.#checkpoint = { waiting: [], install: undefined }
    const { index } = state
    const point = encodeStatePoint(state, { withTables: true })
    const end = (error: Error | undefined) => {
      if (this.#isClosed) return
      if (!error) this.#durableIndex = index
      this.#endCheckpoint(done, error)
    }
    backend.checkpoint((error) => {
      if (error || this.#isClosed) end(error)
      else
        writeCheckpointFileSoon(this.#powers.disk, this.#options.directory, {
          file: { generation, index, point },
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

  /** The state now, and a view of the backend that goes with it. */
  snapshotSource(): SnapshotReaderOptions {
    const { state, records, generation } = this.#inForce
    return { state, snapshot: records.openSnapshot(), path: this.#path(generation) }
  }

  #path(generation: string): string {
    return `${this.#options.directory}/${generation}`
  }

  beginInstall(meta: SnapshotMeta): SnapshotWriter {
    const { host } = this.#options
    this.#lastGeneration += 1
    const generation = `db-${this.#lastGeneration}`
    const path = this.#path(generation)
    const remove = (backend: Backend, name: string) => {
      backend
        .close()
        .then(() => host.remove(name))
        .catch((error: unknown) =>
          this.#powers.log.warn('cannot remove old state', { path, error: toError(error).message }),
        )
    }
    return new SnapshotInstall(meta, {
      openFresh: async () => {
        await host.remove(generation)
        return host.open(generation, { onFailure: this.#powers.fatal })
      },
      newState: (backend) => newStateOn(backend, { path, log: this.#log, fatal: this.#powers.fatal }),
      discard: (backend) => remove(backend, generation),
      afterCheckpoint: (install) => {
        if (this.#checkpoint) this.#checkpoint.install = install
        else install()
      },
      switchTo: (next, point) => {
        if (this.#isClosed) throw new Error('the member is closing')
        const { index } = next.state
        if (!this.#nameInFile({ generation, index, point })) return
        const old = this.#inForce
        this.#inForce = { generation, ...next }
        this.#durableIndex = index
        this.#log.clear()
        remove(old.backend, old.generation)
        this.#listener?.onReplaced()
      },
    })
  }

  /**
   * Names a new generation in the checkpoint file. @returns false when it has the name, and the directory could not be
   * synced: the next start may find either file, so both generations must stay, and the member ends.
   * @throws DiskError when the old file stands
   */
  #nameInFile(file: CheckpointFile): boolean {
    const { disk, fatal } = this.#powers
    const { directory } = this.#options
    try {
      writeCheckpointFile(disk, directory, file)
      return true
    } catch (error) {
      if (readCheckpointFile(disk, directory)?.generation !== file.generation) throw error
      fatal(toError(error))
      return false
    }
  }

  /** A last checkpoint, so that the next start replays nothing; then the backend is released. Idempotent. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    await new Promise<void>((resolve) => this.checkpoint(() => resolve()))
    this.#isClosed = true
    await this.backend.close()
  }
}

function toError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}

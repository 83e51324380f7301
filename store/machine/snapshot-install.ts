/**
 * Installs a leader's snapshot into a new backend database. The current state keeps serving until the
 * checkpoint file points to the new one. Nothing is modified in place, so a crash at any point leaves either
 * the old state or the new one.
 */
import { asError, assert, defined } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { SnapshotMeta, SnapshotWriter } from '../../raft/state-machine.ts'
import type { Backend } from '../backend/backend.ts'
import { BackendError } from '../errors.ts'
import { checkRecord, recordFields } from '../mvcc/record.ts'
import { decodeMetadata, encodeMetadata, restoreMetadata, type Metadata } from './metadata.ts'
import { SnapshotDecoder, type SnapshotPart } from './snapshot-stream.ts'
import type { StateOnBackend } from './state-on-backend.ts'

export interface InstallHost {
  /** Opens an empty database, removing any leftovers from an interrupted install. */
  readonly openFresh: () => Promise<Backend>
  readonly newState: (backend: Backend) => StateOnBackend
  /**
   * Calls `install` once no checkpoint is in progress. A checkpoint of the old state could otherwise
   * overwrite the file that points to the new one.
   */
  readonly afterCheckpoint: (install: () => void) => void
  /** Switches to the new state and writes `metadata` to the checkpoint file. @throws if the switch failed */
  readonly switchTo: (next: StateOnBackend, metadata: Uint8Array) => void
  /** Drops the fresh database. */
  readonly discard: (backend: Backend) => void
}

export class SnapshotInstall implements SnapshotWriter {
  readonly #meta: SnapshotMeta
  readonly #host: InstallHost
  readonly #decoder = new SnapshotDecoder()
  /** Parts received before the new backend was open. */
  #waiting: SnapshotPart[] = []
  #fresh: StateOnBackend | undefined
  #metadata: Metadata | undefined
  #records = 0
  #failure: Error | undefined
  #isEnded = false
  #isFinished = false
  /** The callback of `finish`, while it waits for the backend to open. */
  #finish: ((error: Error | undefined) => void) | undefined

  constructor(meta: SnapshotMeta, host: InstallHost) {
    this.#meta = meta
    this.#host = host
    host.openFresh().then(
      (backend) => this.#opened(backend),
      (error: unknown) => this.#fail(error),
    )
  }

  #opened(backend: Backend): void {
    if (this.#isEnded) {
      this.#host.discard(backend)
      return
    }
    this.#fresh = this.#host.newState(backend)
    const parts = this.#waiting
    this.#waiting = []
    this.#guard(() => {
      for (const part of parts) this.#take(part)
    })
    if (this.#finish) this.#complete()
  }

  write(chunk: Uint8Array): void {
    if (this.#isEnded || this.#failure) return
    this.#guard(() => {
      for (const part of this.#decoder.take(chunk)) {
        if (this.#fresh) this.#take(part)
        else this.#waiting.push(part)
      }
    })
  }

  #guard(work: () => void): void {
    try {
      if (!this.#failure) work()
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    this.#failure ??= asError(error)
    if (this.#finish) this.#complete()
  }

  #take(part: SnapshotPart): void {
    const fresh = defined(this.#fresh, 'fresh backend')
    switch (part.kind) {
      case 'state':
        this.#metadata = decodeMetadata(part.metadata, 'the state in a snapshot')
        return
      case 'records': {
        const batch = part.records.map(({ sub, record }) => {
          const recordId = { main: recordFields(record).modRevision, sub }
          const corruption = checkRecord(record, recordId)
          if (corruption)
            throw new BackendError('corrupt', `a record in a snapshot is damaged: ${corruption}`)
          fresh.state.mvcc.load(recordId, record)
          return { ...recordId, record }
        })
        this.#records += batch.length
        const { index } = defined(this.#metadata, 'the state before its records')
        fresh.backend.write(fresh.records.append(batch, index))
        return
      }
      case 'end':
        if (part.recordCount === this.#records) return
        throw new BackendError(
          'corrupt',
          `a snapshot declares ${part.recordCount} records but contains ${this.#records}`,
        )
    }
  }

  finish(done: (error: Error | undefined) => void): void {
    assert(!this.#isFinished, 'a snapshot is finished twice')
    this.#isFinished = true
    this.#finish = done
    if (this.#fresh || this.#failure) this.#complete()
  }

  #complete(): void {
    const done = defined(this.#finish, 'finish callback')
    // From here on, only the code below reports a failure, so that it is reported once.
    this.#finish = undefined
    if (this.#isEnded) return
    this.#guard(() => this.#restore())
    const fresh = this.#fresh
    if (this.#failure || !fresh) {
      this.abort()
      sometimes('store: a damaged snapshot is refused')
      done(this.#failure ?? new Error('the snapshot could not be opened'))
      return
    }
    const metadata = encodeMetadata(fresh.state, { withTables: true })
    fresh.backend.checkpoint((error) => {
      this.#host.afterCheckpoint(() => {
        if (this.#isEnded) return
        this.#guard(() => {
          if (error) throw error
          this.#host.switchTo(fresh, metadata)
        })
        if (this.#failure) this.abort()
        this.#isEnded = true
        done(this.#failure)
      })
    })
  }

  #restore(): void {
    const metadata = this.#metadata
    if (!this.#decoder.isEnded || !metadata) {
      throw new BackendError('corrupt', 'the snapshot is truncated')
    }
    if (metadata.index !== this.#meta.index || metadata.term !== this.#meta.term) {
      throw new BackendError(
        'corrupt',
        `a snapshot of index ${this.#meta.index} term ${this.#meta.term} holds the state of ${metadata.index} term ${metadata.term}`,
      )
    }
    restoreMetadata(defined(this.#fresh, 'fresh backend').state, metadata)
  }

  abort(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    if (this.#fresh) this.#host.discard(this.#fresh.backend)
  }
}

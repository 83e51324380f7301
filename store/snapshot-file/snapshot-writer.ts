/**
 * Saves the applied state as an etcd snapshot file, including the SHA-256 trailer, so that etcd and `etcdctl
 * snapshot status` and `restore` can read it.
 *
 * The contents are fixed when the snapshot is opened: the list of records comes from the index and their
 * bytes from a backend snapshot. The meta pages at the start depend on the rest of the file, so it cannot be
 * streamed directly. It is first written to the member's disk in small slices, then read back once while the
 * digest is computed.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Disk, DiskFile } from '../../lib/platform/disk.ts'
import { FilesError } from '../../lib/platform/files.ts'
import type { Log } from '../../lib/platform/log.ts'
import { StoreError } from '../client/store-client.ts'
import { BackendError } from '../errors.ts'
import { EtcdKeyValue } from '../etcd-protocol/kv.ts'
import type { StoreState } from '../machine/apply.ts'
import type { SnapshotReaderOptions } from '../machine/snapshot-reader.ts'
import type { RecordId } from '../mvcc/record.ts'
import { isTombstone, decodeKeyValue } from '../mvcc/record.ts'
import { readRecord } from '../records/record-source.ts'
import { BoltWriter } from './bolt-writer.ts'
import { type BucketName, bucketNames, itemsOf, revisionKey, type SnapshotFacts } from './etcd-schema.ts'

/** Bytes written per event-loop turn, including a fixed charge per record. */
const sliceBytes = 256 * 1024
const recordOverheadBytes = 256
export const trailerBytes = 32
/** Maximum number of snapshot files being written or sent at once. */
const openMax = 2

/** A finished snapshot, read from front to back. */
export interface SnapshotFile {
  /** Includes the trailer. */
  readonly sizeBytes: number
  /**
   * Returns up to `bytesMax` bytes, or undefined at the end.
   * @throws FilesError, or StoreError `closed` after `close`
   */
  read(bytesMax: number): Uint8Array | undefined
  /** Removes the file. Idempotent. */
  close(): void
}

export interface SnapshotFilesOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly crypto: Crypto
  readonly log: Log
  /** Called for each part of a file that is written or read back. */
  readonly onSlice: (bytes: number) => void
  /** A dedicated directory. Files left by an earlier run are deleted. */
  readonly directory: string
  /** Defers `run` while `source` must not be called. */
  readonly whenConsistent?: (run: () => void) => void
  /** The current state and backend. */
  readonly source: () => SnapshotReaderOptions
}

/** Makes snapshot files for one member. */
export class SnapshotFiles {
  readonly #options: SnapshotFilesOptions
  readonly #open = new Set<{ close(): void }>()
  #count = 0

  constructor(options: SnapshotFilesOptions) {
    this.#options = options
  }

  /**
   * Calls `ready` asynchronously, unless closed first. Errors: `too-many-requests`, `no-space`, `corrupt`,
   * `unavailable`.
   */
  open(ready: (result: SnapshotFile | StoreError) => void): { close(): void } {
    const { clock, whenConsistent = (run) => run() } = this.#options
    let isClosed = false
    let close = (): void => {
      isClosed = true
    }
    whenConsistent(() => {
      if (isClosed) return
      try {
        const held = this.#begin(ready)
        close = () => held.close()
      } catch (error) {
        const timer = clock.setTimer(0, () => ready(toStoreError(error)))
        close = () => timer.cancel()
      }
    })
    return { close: () => close() }
  }

  #begin(ready: (result: SnapshotFile | StoreError) => void): { close(): void } {
    const { disk, directory } = this.#options
    if (this.#open.size >= openMax) {
      throw new StoreError(
        'too-many-requests',
        `${openMax} snapshots are already being sent; try again later`,
      )
    }
    if (this.#count === 0) disk.removeTree(directory)
    disk.makeDirectory(directory)
    this.#count += 1
    const path = `${directory}/${this.#count}.db`
    const held = new StagedSnapshot({ ...this.#options, path, ready, onClose: () => this.#open.delete(held) })
    this.#open.add(held)
    return held
  }

  /** Closes all open snapshots. */
  close(): void {
    for (const each of [...this.#open]) each.close()
  }
}

interface StagedSnapshotOptions extends SnapshotFilesOptions {
  readonly path: string
  readonly ready: (result: SnapshotFile | StoreError) => void
  readonly onClose: () => void
}

function toStoreError(error: unknown): StoreError {
  if (error instanceof StoreError) return error
  const text = `cannot create the snapshot file: ${messageOf(error)}`
  const isFull = error instanceof FilesError && error.code === 'ENOSPC'
  const isCorrupt = error instanceof BackendError && error.code === 'corrupt'
  return new StoreError(isFull ? 'no-space' : isCorrupt ? 'corrupt' : 'unavailable', text, { cause: error })
}

/** One snapshot file, first written and then read back. */
class StagedSnapshot {
  readonly #options: StagedSnapshotOptions
  readonly #source: SnapshotReaderOptions
  readonly #file: DiskFile
  readonly #steps: Iterator<number, number>
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: StagedSnapshotOptions) {
    this.#options = options
    this.#file = options.disk.open(options.path, { create: true })
    this.#source = options.source()
    this.#steps = writeSnapshot(this.#source, this.#file)
    this.#timer = options.clock.setTimer(0, () => this.#step())
  }

  #step(): void {
    this.#options.onSlice(sliceBytes)
    try {
      for (let bytes = 0; bytes < sliceBytes;) {
        const next = this.#steps.next()
        if (next.done) {
          this.#source.snapshot.close()
          this.#options.ready(this.#reader(next.value))
          return
        }
        bytes += next.value
      }
    } catch (error) {
      this.close()
      this.#options.ready(toStoreError(error))
      return
    }
    this.#timer = this.#options.clock.setTimer(0, () => this.#step())
  }

  #reader(dataBytes: number): SnapshotFile {
    const hasher = this.#options.crypto.hasher()
    let position = 0
    return {
      sizeBytes: dataBytes + trailerBytes,
      read: (bytesMax) => {
        if (this.#isClosed)
          throw new StoreError('closed', 'the snapshot file was closed before it was fully read')
        if (position > dataBytes) return undefined
        if (position === dataBytes) {
          position += 1
          return hasher.digest()
        }
        const chunk = this.#file.read(position, Math.min(bytesMax, dataBytes - position))
        this.#options.onSlice(chunk.length)
        hasher.update(chunk)
        position += chunk.length
        return chunk
      },
      close: () => this.close(),
    }
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#timer?.cancel()
    // Release the slot first, in case the cleanup below fails.
    this.#options.onClose()
    this.#source.snapshot.close()
    this.#file.close()
    // Remove the file in the background, because freeing the blocks of a gigabyte takes over a second.
    this.#options.disk.removeSoon(this.#options.path, (error) => {
      if (error) this.#options.log.warn('cannot remove a snapshot file', { error: error.message })
    })
  }
}

/**
 * Captures the current state and returns a generator that writes it. Each step yields the number of bytes
 * written, and the generator returns the file size.
 */
export function writeSnapshot(
  { state, snapshot, path }: SnapshotReaderOptions,
  file: Pick<DiskFile, 'write'>,
): Generator<number, number> {
  const recordIds = state.mvcc.recordIds().inOrder()
  return writeSteps(file, factsOf(state), recordIds, (recordId) => readRecord(snapshot, recordId, path))
}

export function* writeSteps(
  file: Pick<DiskFile, 'write'>,
  facts: SnapshotFacts,
  recordIds: Iterable<RecordId>,
  read: (recordId: RecordId) => Uint8Array,
): Generator<number, number> {
  const writer = new BoltWriter(file)
  for (const bucket of bucketNames) {
    writer.bucket(bucket)
    if (bucket === 'key') yield* writeKeys(writer, recordIds, read)
    else yield* writeItems(writer, bucket, facts)
  }
  return writer.finish()
}

function* writeItems(
  writer: BoltWriter,
  bucket: Exclude<BucketName, 'key'>,
  facts: SnapshotFacts,
): Generator<number> {
  for (const { key, value } of itemsOf(bucket, facts)) {
    writer.put(key, value)
    yield key.length + value.length
  }
}

function* writeKeys(
  writer: BoltWriter,
  recordIds: Iterable<RecordId>,
  read: (recordId: RecordId) => Uint8Array,
): Generator<number> {
  for (const recordId of recordIds) {
    const record = read(recordId)
    const isDeleted = isTombstone(record)
    const keyValue = decodeKeyValue(record)
    writer.put(
      revisionKey(recordId, isDeleted),
      EtcdKeyValue.encode(isDeleted ? { key: keyValue.key } : keyValue),
    )
    yield record.length + recordOverheadBytes
  }
}

function factsOf(state: StoreState): SnapshotFacts {
  const { clockMs } = state.leases
  const { records, removed } = state.members.contents()
  return {
    index: state.index,
    term: state.term,
    compactRevision: state.mvcc.compactRevision,
    leases: state.leases.list().map(({ id, ttlMs, expiresAtMs }) => ({
      id,
      ttlSeconds: Math.ceil(ttlMs / 1000),
      remainingSeconds: Math.max(1, Math.ceil((expiresAtMs - clockMs) / 1000)),
    })),
    auth: state.auth.contents(),
    members: records,
    removedMembers: removed,
  }
}

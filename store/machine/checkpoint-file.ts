/**
 * The file `checkpoint` in the data directory: which database of the backend is current, up to which log
 * entry it is known to survive a power cut, and all state as of that entry that is not in records. Replaced
 * atomically; a snapshot install switches databases by it. JSON with a checksum; the database is its field
 * `generation`, the metadata are its field `point`.
 *
 * The metadata lie here and not in the backend. There they would be a key that is rewritten far from the
 * newest records: every table of LevelDB would overlap all others, and be merged with them instead of moved.
 */
import { messageOf } from '../../platform/assert.ts'
import { type Disk, DiskError } from '../../platform/disk.ts'
import { openSealedJson, sealJson } from '../../platform/sealed-json.ts'
import { BackendError } from '../errors.ts'

export interface CheckpointFile {
  /** A database's name, `db-<n>`. */
  readonly database: string
  /** Log index of the checkpoint; 0: the empty state. */
  readonly index: number
  /** Encoded by `metadata.ts`; empty at index 0. */
  readonly metadata: Uint8Array
}

/** A file of format 1 has no metadata (`level-1.ts`). */
export type FoundCheckpoint = Omit<CheckpointFile, 'metadata'> & { readonly metadata: Uint8Array | undefined }

export function checkpointPath(directory: string): string {
  return `${directory}/checkpoint`
}

/** Undefined when there is none. @throws BackendError `corrupt`; DiskError */
export function readCheckpointFile(disk: Disk, directory: string): FoundCheckpoint | undefined {
  const path = checkpointPath(directory)
  let bytes: Uint8Array
  try {
    bytes = disk.readFile(path)
  } catch (error) {
    if (error instanceof DiskError && error.code === 'ENOENT') return undefined
    throw error
  }
  try {
    return parse(openSealedJson(bytes))
  } catch (error) {
    throw new BackendError(
      'corrupt',
      `${path} cannot be understood (${messageOf(error)}); restore the file, or remove this member's data ` +
        'directory and add it to the cluster as a new member',
    )
  }
}

function parse(value: unknown): FoundCheckpoint {
  if (typeof value !== 'object' || value === null) throw new Error('it holds no object')
  const {
    format,
    generation: database,
    index,
    point: metadata,
  } = {
    format: undefined,
    generation: undefined,
    index: undefined,
    point: undefined,
    ...value,
  }
  if (format !== 1 && format !== 2) throw new Error(`format ${String(format)} is not known here`)
  if (typeof database !== 'string' || !/^db-\d+$/.test(database)) throw new Error('generation is not given')
  if (typeof index !== 'number' || !Number.isSafeInteger(index) || index < 0)
    throw new Error('index is not given')
  if (format === 1) return { database, index, metadata: undefined }
  if (typeof metadata !== 'string') throw new Error('point is not given')
  return { database, index, metadata: new Uint8Array(Buffer.from(metadata, 'base64')) }
}

/** @throws DiskError */
export function writeCheckpointFile(disk: Disk, directory: string, file: CheckpointFile): void {
  disk.replaceFile(checkpointPath(directory), encode(file))
}

/**
 * The same without holding up the caller while the disk is busy: even a rename waits for it, where the file
 * system gives the old file's blocks back at once. Nobody else may write the file before `done`.
 */
export function writeCheckpointFileSoon(
  disk: Disk,
  directory: string,
  options: {
    readonly file: CheckpointFile
    readonly done: (error: DiskError | undefined) => void
  },
): void {
  const { file, done } = options
  // Not the name that `replaceFile` uses.
  const path = `${checkpointPath(directory)}.next`
  try {
    disk.remove(path)
    const next = disk.open(path, { create: true })
    try {
      next.write(encode(file), 0)
    } catch (error) {
      next.close()
      throw error
    }
    next.sync((error) => {
      next.close()
      if (error) done(error)
      else disk.renameSoon(path, checkpointPath(directory), done)
    })
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    done(error)
  }
}

function encode(file: CheckpointFile): Uint8Array {
  const { database, index, metadata } = file
  return sealJson({ format: 2, generation: database, index, point: Buffer.from(metadata).toString('base64') })
}

/**
 * The `checkpoint` file in the data directory. It records the current backend database (field `generation`),
 * the log index up to which that database is durable, and the metadata at that index (field `point`). It is
 * checksummed JSON and is replaced atomically, which is also how a snapshot install switches databases.
 *
 * The metadata is kept out of LevelDB on purpose. A frequently rewritten key far from the newest records
 * would make every table overlap all others, forcing LevelDB to merge tables instead of moving them.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { type Disk, readIfPresent } from '../../lib/platform/disk.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { openSealedJson, sealJson } from '../../lib/platform/encoding/sealed-json.ts'
import { BackendError } from '../errors.ts'

export interface CheckpointFile {
  /** A database's name, `db-<n>`. */
  readonly database: string
  /** The checkpoint's log index; 0 for the empty state. */
  readonly index: number
  /** Encoded by `metadata.ts`; empty at index 0. */
  readonly metadata: Uint8Array
}

/** A file of format 1 has no metadata (`level-1.ts`). */
export type FoundCheckpoint = Omit<CheckpointFile, 'metadata'> & { readonly metadata: Uint8Array | undefined }

export function checkpointPath(directory: string): string {
  return `${directory}/checkpoint`
}

/** Undefined when there is none. @throws BackendError `corrupt`; FilesError */
export function readCheckpointFile(disk: Disk, directory: string): FoundCheckpoint | undefined {
  const path = checkpointPath(directory)
  const bytes = readIfPresent(disk, path)
  if (bytes === undefined) return undefined
  try {
    return parse(openSealedJson(bytes))
  } catch (error) {
    throw new BackendError(
      'corrupt',
      `cannot parse ${path} (${messageOf(error)}); restore the file, or remove this member's data ` +
        'directory and add it to the cluster as a new member',
    )
  }
}

function parse(value: unknown): FoundCheckpoint {
  if (typeof value !== 'object' || value === null) throw new Error('not a JSON object')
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
  if (format !== 1 && format !== 2) throw new Error(`unknown format ${String(format)}`)
  if (typeof database !== 'string' || !/^db-\d+$/.test(database)) throw new Error('generation is missing')
  if (typeof index !== 'number' || !Number.isSafeInteger(index) || index < 0)
    throw new Error('index is missing')
  if (format === 1) return { database, index, metadata: undefined }
  if (typeof metadata !== 'string') throw new Error('point is missing')
  return { database, index, metadata: new Uint8Array(Buffer.from(metadata, 'base64')) }
}

/** @throws FilesError */
export function writeCheckpointFile(disk: Disk, directory: string, file: CheckpointFile): void {
  disk.replaceFile(checkpointPath(directory), encode(file))
}

/**
 * The asynchronous form of `writeCheckpointFile`. Even a rename can block on a busy disk if the file system
 * frees the old file's blocks synchronously. Nothing else may write the file until `done` is called.
 */
export function writeCheckpointFileSoon(
  disk: Disk,
  directory: string,
  options: {
    readonly file: CheckpointFile
    readonly done: (error: FilesError | undefined) => void
  },
): void {
  const { file, done } = options
  // Must differ from the temporary name that `replaceFile` uses.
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
    if (!(error instanceof FilesError)) throw error
    done(error)
  }
}

function encode(file: CheckpointFile): Uint8Array {
  const { database, index, metadata } = file
  return sealJson({ format: 2, generation: database, index, point: Buffer.from(metadata).toString('base64') })
}

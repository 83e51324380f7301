/**
 * Opens a member's state at its last checkpoint. Rebuilds the index from the records in revision order and
 * verifies every checksum. Records after the checkpoint are deleted; replaying the log writes them again.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { BackendError } from '../errors.ts'
import { checkRecord, allRecordKeys, type RecordWithId, type RecordId } from '../mvcc/record.ts'
import { corruptRecord, corruptRemedy } from '../records/record-source.ts'
import { ChangeLog } from '../watch/change-log.ts'
import {
  type CheckpointFile,
  checkpointPath,
  readCheckpointFile,
  writeCheckpointFile,
} from './checkpoint-file.ts'
import { convertMetadata, convertRecords } from './level-1.ts'
import { decodeMetadata, restoreMetadata, type Metadata } from './metadata.ts'
import { type MachineOptions, type MachinePlatform, StoreMachine } from './state-machine.ts'
import {
  appliedKey,
  furthestIndex,
  furthestWrite,
  newStateOn,
  type StateOnBackend,
} from './state-on-backend.ts'

const firstDatabase = 'db-1'

/** @throws BackendError or FilesError, with recovery advice in the message */
export async function openStoreMachine(
  platform: MachinePlatform,
  options: MachineOptions,
): Promise<StoreMachine> {
  const file =
    readCheckpointFile(platform.disk, options.directory) ?? (await firstCheckpoint(platform, options))
  // The previous process may have died before the checkpoint file's rename was durable. Sync it before
  // deleting the older databases.
  platform.disk.syncDirectory(options.directory)
  const path = `${options.directory}/${file.database}`
  const databases = await options.host.list()
  if (!databases.includes(file.database) && file.index > 0) {
    throw new BackendError(
      'corrupt',
      `${checkpointPath(options.directory)} names ${path}, which is missing. ${corruptRemedy}`,
    )
  }
  sometimes('store: a restart removes the database of an install', databases.length > 1)
  for (const other of databases) if (other !== file.database) await options.host.remove(other)
  const backend = await options.host.open(file.database, { onFailure: platform.fatal })
  try {
    const changeLog = new ChangeLog()
    const opened = newStateOn(backend, { path, changeLog, fatal: platform.fatal })
    const converted = await convertMetadata(
      { disk: platform.disk, directory: options.directory, backend },
      file,
    )
    const appliedBeforeRestart = await loadState(opened, { file: converted, path })
    const current = { database: file.database, ...opened }
    return new StoreMachine(platform, options, { current, changeLog, appliedBeforeRestart })
  } catch (error) {
    await backend.close()
    throw error
  }
}

async function firstCheckpoint(platform: MachinePlatform, options: MachineOptions): Promise<CheckpointFile> {
  for (const leftover of await options.host.list()) await options.host.remove(leftover)
  const file: CheckpointFile = { database: firstDatabase, index: 0, metadata: new Uint8Array(0) }
  writeCheckpointFile(platform.disk, options.directory, file)
  return file
}

interface Loading {
  readonly file: CheckpointFile
  readonly path: string
}

/**
 * Loads the checkpoint and returns the highest index applied before the restart. That index is also stored,
 * in case the member restarts again before replay reaches it.
 */
async function loadState(into: StateOnBackend, loading: Loading): Promise<number> {
  const { records, state, backend } = into
  const { file, path } = loading
  const last = backend.get(appliedKey)
  const lastIndex = last === undefined ? 0 : decodeMetadata(last, `the applied state in ${path}`).index
  const metadata =
    file.index === 0
      ? undefined
      : decodeMetadata(file.metadata, `the checkpoint of log index ${file.index} in ${path}`)
  const loader = new RecordLoader(into, metadata, path)
  const scan = convertRecords(backend, backend.scan(allRecordKeys))
  const { logIndex, later } = await records.load(scan, metadata?.revision ?? 1, (found) => loader.take(found))
  loader.end()
  if (metadata) restoreMetadata(state, metadata)
  const reachedIndex = Math.max(lastIndex, logIndex, file.index, furthestIndex(backend, path))
  sometimes('store: a restart rolls back to the checkpoint', later.length > 0)
  // Store the reached index in the same batch as the deletions, because the deleted records are the only
  // other evidence of that index.
  backend.write(reachedIndex > file.index ? [...later, furthestWrite(reachedIndex)] : later)
  return reachedIndex
}

/** Loads a checkpoint's records in order and detects missing ones. */
class RecordLoader {
  readonly #into: StateOnBackend
  readonly #path: string
  readonly #revision: number
  readonly #compactRevision: number
  #previous: RecordId

  constructor(into: StateOnBackend, metadata: Metadata | undefined, path: string) {
    this.#into = into
    this.#path = path
    this.#revision = metadata?.revision ?? 1
    this.#compactRevision = metadata?.compactRevision ?? 0
    this.#previous = { main: Math.max(1, this.#compactRevision), sub: 0 }
  }

  /** @throws BackendError */
  take(stored: RecordWithId): void {
    const { main, record } = stored
    const corruption = checkRecord(record, stored)
    if (corruption !== undefined) throw corruptRecord(stored, this.#path, corruption)
    this.#checkNoGap(main - 1)
    this.#into.state.mvcc.load(stored, record)
    if (main > this.#compactRevision) this.#previous = { main, sub: stored.sub }
  }

  end(): void {
    this.#checkNoGap(this.#revision)
  }

  /** Every revision after the compact revision must have a first record. */
  #checkNoGap(upTo: number): void {
    const next = this.#previous.main + 1
    if (next <= upTo && upTo >= this.#compactRevision) {
      throw corruptRecord({ main: next, sub: 0 }, this.#path, 'it is missing')
    }
  }
}

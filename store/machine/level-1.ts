/**
 * Converts cluster level 1 data at startup. No other file depends on that layout. Release 0.1.0 started each
 * cluster at level 1 and raised it once all members were running, so any of its data directories may contain
 * level 1 data.
 *
 *                         level 1                          level 2
 *   records               one per backend entry            in blocks
 *   checkpoint metadata   in the backend, key c‹index›     in the file `checkpoint`
 *   metadata              format 1                         format 2: adds level and alarms
 *
 * Each write replaces a value with an equivalent one. Any subset of the writes may therefore survive a crash,
 * and the next start converts the rest.
 */
import type { Disk } from '../../lib/platform/disk.ts'
import type { Backend, BackendEntry, BackendWrite } from '../backend/backend.ts'
import { BackendError } from '../errors.ts'
import { checkRecord, recordIdOf } from '../mvcc/record.ts'
import { encodeBlock, isBlock, packBlocks } from '../records/block.ts'
import { corruptRemedy } from '../records/record-source.ts'
import { type CheckpointFile, type FoundCheckpoint, writeCheckpointFile } from './checkpoint-file.ts'
import { sealCells, unsealCells } from './metadata.ts'
import { appliedKey } from './state-on-backend.ts'

const checkpointPrefix = 0x63 // 'c'
/** Number of cells after the format number that both metadata formats share. */
const commonCells = 10

interface DataDirectory {
  readonly disk: Disk
  readonly directory: string
  readonly backend: Backend
}

/** Converts everything except the records, and returns the checkpoint. @throws BackendError, FilesError */
export async function convertMetadata(
  { disk, directory, backend }: DataDirectory,
  found: FoundCheckpoint,
): Promise<CheckpointFile> {
  const path = `${directory}/${found.database}`
  const file = { ...found, metadata: found.metadata ?? checkpointIn(backend, found.index, path) }
  if (found.metadata === undefined) writeCheckpointFile(disk, directory, file)

  const writes: BackendWrite[] = []
  const applied = backend.get(appliedKey)
  const converted = applied && toFormat2(applied, `the applied state in ${path}`)
  if (converted !== applied) writes.push({ key: appliedKey, value: converted })
  const checkpoints = { start: Uint8Array.of(checkpointPrefix), end: Uint8Array.of(checkpointPrefix + 1) }
  for await (const entries of backend.scan(checkpoints)) {
    for (const [key] of entries) writes.push({ key, value: undefined })
  }
  if (writes.length > 0) backend.write(writes)
  return file
}

function checkpointIn(backend: Backend, index: number, path: string): Uint8Array {
  if (index === 0) return new Uint8Array(0)
  const key = Buffer.alloc(9, checkpointPrefix)
  key.writeDoubleBE(index, 1)
  const stored = backend.get(key)
  if (stored !== undefined) return toFormat2(stored, `the checkpoint of log index ${index} in ${path}`)
  throw new BackendError('corrupt', `${path} has lost the checkpoint of log index ${index}. ${corruptRemedy}`)
}

function toFormat2(bytes: Uint8Array, what: string): Uint8Array {
  const [format, ...cells] = unsealCells(bytes, what)
  if (format !== 1) return bytes
  const level = 2
  const alarms: never[] = []
  return sealCells([2, ...Array.from({ length: commonCells }, (_, i) => cells[i] ?? null), level, alarms])
}

/** Wraps a record scan, converting each bare record to a one-record block under the same key. */
export async function* convertRecords(
  backend: Backend,
  scan: AsyncIterable<readonly BackendEntry[]>,
): AsyncGenerator<readonly BackendEntry[]> {
  for await (const entries of scan) {
    const writes: BackendWrite[] = []
    const converted = entries.map(([key, value]): BackendEntry => {
      const block = toBlock(key, value)
      if (block) writes.push({ key, value: block })
      return [key, block ?? value]
    })
    if (writes.length > 0) backend.write(writes)
    yield converted
  }
}

/** Returns undefined unless the value is an intact record. The block reader reports any corruption. */
function toBlock(key: Uint8Array, record: Uint8Array): Uint8Array | undefined {
  const recordId = isBlock(record) ? undefined : recordIdOf(key)
  if (recordId === undefined || checkRecord(record, recordId) !== undefined) return undefined
  return packBlocks([{ ...recordId, record }], 0).map(encodeBlock)[0]
}

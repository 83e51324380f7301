/** Reads recent records from the change log, and older ones from the backend with verification. */
import { asError } from '../../lib/platform/assert.ts'
import { BackendError } from '../errors.ts'
import type { RecordSource } from '../mvcc/mvcc.ts'
import { checkRecord, type RecordId } from '../mvcc/record.ts'
import type { ChangeLog } from '../watch/change-log.ts'

export interface RecordReader {
  /** Returns undefined if the record does not exist. @throws BackendError */
  read(recordId: RecordId): Uint8Array | undefined
}

/** A consistent point-in-time view. It pins disk space until it is closed. */
export interface RecordSnapshot extends RecordReader {
  close(): void
}

/** The advice appended to corruption errors. */
export const corruptRemedy =
  'This member stops rather than serve wrong data. Check the disk. If other members hold a quorum, they hold all ' +
  'acknowledged writes: remove this member from the cluster and add it again with an empty data directory; otherwise ' +
  'restore the directory from a backup.'

export interface RecordSourceOptions {
  /** The backend's path, for error messages. */
  readonly path: string
  readonly records: RecordReader
  readonly changeLog: ChangeLog
  /** Called on corruption, to halt the member. */
  readonly fatal: (error: Error) => void
}

export function recordSource(options: RecordSourceOptions): RecordSource {
  return (recordId) => {
    const young = options.changeLog.recordAt(recordId)
    if (young) return young
    try {
      return readRecord(options.records, recordId, options.path)
    } catch (error) {
      options.fatal(asError(error))
      throw error
    }
  }
}

/** Reads and verifies a record. @throws BackendError */
export function readRecord(from: RecordReader, recordId: RecordId, path: string): Uint8Array {
  const record = from.read(recordId)
  const corruption = record === undefined ? 'it is missing' : checkRecord(record, recordId)
  if (record === undefined || corruption !== undefined)
    throw corruptRecord(recordId, path, corruption ?? 'it is missing')
  return record
}

export function corruptRecord(recordId: RecordId, path: string, corruption: string): BackendError {
  return new BackendError(
    'corrupt',
    `reading revision ${recordId.main}/${recordId.sub} from ${path}: ${corruption}. ${corruptRemedy}`,
  )
}

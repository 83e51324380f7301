/** Reads records: from the change log while they are young, else from the backend, verified. */
import { BackendError } from '../errors.ts'
import type { RecordSource } from '../mvcc/mvcc.ts'
import { checkRecord, type RecordId } from '../mvcc/record.ts'
import type { ChangeLog } from '../watch/change-log.ts'

/** Where records are read. */
export interface RecordReader {
  /** The record of a id; undefined when there is none. @throws BackendError */
  read(recordId: RecordId): Uint8Array | undefined
}

/** A consistent view, whatever is written and removed meanwhile. Close it: it holds back the disk's space. */
export interface RecordSnapshot extends RecordReader {
  close(): void
}

/** What to do about damaged data; the end of each such message. */
export const corruptRemedy =
  'This member stops rather than serve wrong data. Check the disk. If other members hold a quorum, they hold all ' +
  'acknowledged writes: remove this member from the cluster and add it anew with an empty data directory; else ' +
  'restore the directory from a copy.'

export interface RecordSourceOptions {
  /** Where the backend lies, for messages. */
  readonly path: string
  readonly records: RecordReader
  readonly changeLog: ChangeLog
  /** Damaged data ends the member. */
  readonly fatal: (error: Error) => void
}

export function recordSource(options: RecordSourceOptions): RecordSource {
  return (recordId) => {
    const young = options.changeLog.recordAt(recordId)
    if (young) return young
    try {
      return readRecord(options.records, recordId, options.path)
    } catch (error) {
      options.fatal(error instanceof Error ? error : new Error(String(error)))
      throw error
    }
  }
}

/** A record, verified. @throws BackendError */
export function readRecord(from: RecordReader, recordId: RecordId, path: string): Uint8Array {
  const record = from.read(recordId)
  const harm = record === undefined ? 'it is missing' : checkRecord(record, recordId)
  if (record === undefined || harm !== undefined) throw corruptRecord(recordId, path, harm ?? 'it is missing')
  return record
}

/** The error of a record that cannot be trusted. */
export function corruptRecord(recordId: RecordId, path: string, harm: string): BackendError {
  return new BackendError(
    'corrupt',
    `reading revision ${recordId.main}/${recordId.sub} from ${path}: ${harm}. ${corruptRemedy}`,
  )
}

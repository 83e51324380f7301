/** A state on the backend that holds its records, and the two keys that tell how far the log was applied. */
import { crc32c } from '../../platform/crc32c.ts'
import type { Backend, BackendWrite } from '../backend/backend.ts'
import { BackendError } from '../errors.ts'
import { corruptRemedy, recordSource } from '../records/record-source.ts'
import { StoredRecords } from '../records/stored-records.ts'
import type { ChangeLog } from '../watch/change-log.ts'
import { StoreState } from './apply.ts'
import { encodeMetadata } from './metadata.ts'

/** The backend's key of the metadata that goes with a batch without records. */
export const appliedKey = new TextEncoder().encode('applied')

/** A state on a backend. */
export interface StateOnBackend {
  readonly backend: Backend
  readonly records: StoredRecords
  readonly state: StoreState
}

/** An empty state that reads its records from `backend`. */
export function newStateOn(
  backend: Backend,
  options: { readonly path: string; readonly changeLog: ChangeLog; readonly fatal: (error: Error) => void },
): StateOnBackend {
  const records = new StoredRecords({ backend, path: options.path })
  return { backend, records, state: new StoreState(recordSource({ ...options, records })) }
}

/** What tells how far this member had come, where no block does. */
export function appliedWrite(state: StoreState): BackendWrite {
  return { key: appliedKey, value: encodeMetadata(state, { withTables: false }) }
}

/** The backend's key of the log index that an earlier run had reached: f64, and its CRC32C. */
const furthestKey = new TextEncoder().encode('furthest')

/** Notes how far this member had come before it went back to its checkpoint. */
export function furthestWrite(index: number): BackendWrite {
  const value = new Uint8Array(12)
  const view = new DataView(value.buffer)
  view.setFloat64(0, index)
  view.setUint32(8, crc32c(value.subarray(0, 8)))
  return { key: furthestKey, value }
}

/**
 * What `furthestWrite` noted last; 0 when it never did. `path`: the backend's.
 * @throws BackendError `corrupt`
 */
export function furthestIndex(backend: Pick<Backend, 'get'>, path: string): number {
  const value = backend.get(furthestKey)
  if (value === undefined) return 0
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  if (value.length === 12 && view.getUint32(8) === crc32c(value.subarray(0, 8))) return view.getFloat64(0)
  throw new BackendError('corrupt', `what ${path} tells of its last run is damaged. ${corruptRemedy}`)
}

/** Pairs a state with its backend, and defines the two backend keys that record apply progress. */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import type { Backend, BackendWrite } from '../backend/backend.ts'
import { BackendError } from '../errors.ts'
import { corruptRemedy, recordSource } from '../records/record-source.ts'
import { StoredRecords } from '../records/stored-records.ts'
import type { ChangeLog } from '../watch/change-log.ts'
import { StoreState } from './apply.ts'
import { encodeMetadata } from './metadata.ts'

/** The backend key for the metadata of a batch without records. */
export const appliedKey = new TextEncoder().encode('applied')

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

/** Returns the write that records the applied index when there is no block to carry it. */
export function appliedWrite(state: StoreState): BackendWrite {
  return { key: appliedKey, value: encodeMetadata(state, { withTables: false }) }
}

/** The backend key for the highest index applied before a restart, stored as an f64 and its CRC32C. */
const furthestKey = new TextEncoder().encode('furthest')

/** Returns the write that records the index reached before rolling back to the checkpoint. */
export function furthestWrite(index: number): BackendWrite {
  const value = new Uint8Array(12)
  const view = new DataView(value.buffer)
  view.setFloat64(0, index)
  view.setUint32(8, crc32c(value.subarray(0, 8)))
  return { key: furthestKey, value }
}

/**
 * Returns the index stored by `furthestWrite`, or 0. `path` names the backend in errors.
 * @throws BackendError `corrupt`
 */
export function furthestIndex(backend: Pick<Backend, 'get'>, path: string): number {
  const value = backend.get(furthestKey)
  if (value === undefined) return 0
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  if (value.length === 12 && view.getUint32(8) === crc32c(value.subarray(0, 8))) return view.getFloat64(0)
  throw new BackendError(
    'corrupt',
    `the previously applied index stored in ${path} is damaged. ${corruptRemedy}`,
  )
}

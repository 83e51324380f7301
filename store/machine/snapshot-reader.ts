/**
 * Reads a consistent copy of the applied state for a peer that is too far behind. Which records there are
 * is taken from the index at once; their bytes are read chunk by chunk from a backend snapshot, so writes
 * and compaction go on meanwhile.
 */
import { assert } from '../../platform/assert.ts'
import type { SnapshotReader } from '../../raft/state-machine.ts'
import { readRecord, type RecordSnapshot } from '../records/record-source.ts'
import type { StoreState } from './apply.ts'
import { encodeMetadata } from './metadata.ts'
import { SnapshotEncoder } from './snapshot-stream.ts'

export interface SnapshotReaderOptions {
  readonly state: StoreState
  readonly snapshot: RecordSnapshot
  readonly path: string
}

export function openSnapshotReader(options: SnapshotReaderOptions): SnapshotReader {
  const { state, snapshot, path } = options
  const { index, term, confState } = state
  assert(confState !== undefined, 'a snapshot is taken of a state without membership')
  const encoder = new SnapshotEncoder()
  const metadata = encodeMetadata(state, { withTables: true })
  const recordIds = state.mvcc.recordIds()
  const order = recordIds.inOrder()
  let part: 'state' | 'records' | 'end' | 'over' = 'state'
  const nextRecord = () => {
    const next = order.next()
    if (next.done) return undefined
    return { recordId: next.value, record: readRecord(snapshot, next.value, path) }
  }
  return {
    meta: { index, term, confState },
    read: (bytesMax) => {
      if (part === 'state') {
        part = 'records'
        return encoder.state(metadata)
      }
      if (part === 'records') {
        const frame = encoder.records(nextRecord, bytesMax)
        if (frame) return frame
        part = 'end'
      }
      if (part === 'over') return undefined
      part = 'over'
      return encoder.end(recordIds.length)
    },
    close: () => snapshot.close(),
  }
}

/**
 * Reads a consistent snapshot of the applied state for a lagging peer. The list of records is copied from the
 * index up front. Their contents are read in chunks from a backend snapshot, so writes and compaction can
 * continue.
 */
import { assert } from '../../lib/platform/assert.ts'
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
  assert(confState !== undefined, 'cannot snapshot a state that has no configuration')
  const encoder = new SnapshotEncoder()
  const metadata = encodeMetadata(state, { withTables: true })
  const recordIds = state.mvcc.recordIds()
  const order = recordIds.inOrder()
  let nextPart: 'state' | 'records' | 'end' | 'none' = 'state'
  const nextRecord = () => {
    const next = order.next()
    if (next.done) return undefined
    return { recordId: next.value, record: readRecord(snapshot, next.value, path) }
  }
  return {
    meta: { index, term, confState },
    read: (bytesMax) => {
      if (nextPart === 'state') {
        nextPart = 'records'
        return encoder.state(metadata)
      }
      if (nextPart === 'records') {
        const frame = encoder.records(nextRecord, bytesMax)
        if (frame) return frame
        nextPart = 'end'
      }
      if (nextPart === 'none') return undefined
      nextPart = 'none'
      return encoder.end(recordIds.length)
    },
    close: () => snapshot.close(),
  }
}

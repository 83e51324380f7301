/**
 * A fresh WAL for a state that comes from elsewhere: a restored snapshot. The log begins after the position
 * that the state machine stands at, which every member of the new cluster shares, as if a snapshot had been
 * installed there (see `boot.ts`, the marker).
 */
import { defaultTuning } from './tuning.ts'
import { type LogPosition, type MemberId, toLogIndex } from '../types.ts'
import { Wal } from '../wal/wal.ts'
import type { RaftPlatform } from './driver.ts'

export interface BeginWalOptions {
  readonly platform: Pick<RaftPlatform, 'clock' | 'disk' | 'random'>
  /** As given to `openRaftNode` later. */
  readonly directory: string
  readonly clusterId: string
  readonly id: MemberId
  /** What the state machine has applied. */
  readonly position: LogPosition
}

/** Resolves when the WAL is durable. @throws WalError, DiskError */
export function beginWal({ platform, directory, clusterId, id, position }: BeginWalOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    const wal = new Wal({
      disk: platform.disk,
      clock: platform.clock,
      random: platform.random.fork('wal'),
      directory: `${directory}/wal`,
      clusterId,
      memberId: id,
      segmentBytes: defaultTuning.walSegmentBytes,
      onDurable: () => {},
      onError: reject,
    })
    // The commit index is what the state machine has applied; the log itself holds nothing yet.
    const hardState = { term: position.term, vote: undefined, commitIndex: toLogIndex(0) }
    wal.append({ hardState, prevTerm: position.term, entries: [], sequence: 1 })
    wal.mark(position, () => {
      wal.close().then(resolve, reject)
    })
  })
}

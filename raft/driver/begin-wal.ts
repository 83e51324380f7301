/**
 * Creates the WAL for a member restored from a snapshot file. The log starts after the state machine's
 * position, which all members of the new cluster share, as if a snapshot had been installed there (see
 * markers in `boot.ts`).
 */
import { defaultTuning } from './tuning.ts'
import { type LogPosition, type MemberId, toLogIndex } from '../types.ts'
import { Wal } from '../wal/wal.ts'
import type { RaftPlatform } from './driver.ts'

export interface BeginWalOptions {
  readonly platform: Pick<RaftPlatform, 'clock' | 'disk' | 'random'>
  /** The directory that will be passed to `openRaftNode`. */
  readonly directory: string
  readonly clusterId: string
  readonly id: MemberId
  /** The state machine's last applied entry. */
  readonly position: LogPosition
}

/** Resolves when the WAL is durable. @throws WalError, FilesError */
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
    // The log is empty. At startup, the commit index is raised to the applied index.
    const hardState = { term: position.term, vote: undefined, commitIndex: toLogIndex(0) }
    wal.append({ hardState, prevTerm: position.term, entries: [], sequence: 1 })
    wal.mark(position, () => {
      wal.close().then(resolve, reject)
    })
  })
}

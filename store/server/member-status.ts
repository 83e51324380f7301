/** Builds a member's status report. */
import { formatTime } from '../../lib/platform/clock.ts'
import { version } from '../../lib/platform/version.ts'
import type { MemberStatus } from '../client/store-client.ts'
import type { LocalReplica } from './replica.ts'

export interface StatusSource {
  readonly replica: LocalReplica
  readonly name: string
  /** Zero or negative if there is no quota. */
  readonly quotaBytes: number
}

/** Never report a size of zero, because clients divide by it. */
const sizeBytesMin = 4_096

export function memberStatus({ replica, name, quotaBytes }: StatusSource): MemberStatus {
  const { machine, raft } = replica
  const status = raft.status()
  const { state, backend } = machine
  const { lastChange, confState } = status
  const id = status.id
  const inUseBytes = Math.max(state.mvcc.sizeBytes, sizeBytesMin)
  return {
    id,
    name,
    role: status.role,
    leaderId: status.leaderId,
    term: status.term,
    commitIndex: status.commitIndex,
    appliedIndex: state.index,
    revision: state.mvcc.revision,
    compactRevision: state.mvcc.compactRevision,
    dbSizeBytes: Math.max(backend.status().sizeBytes, inUseBytes),
    fsyncP99Ms: status.fsyncP99Ms,
    version,
    lastChange: lastChange === undefined ? 'none' : `${lastChange.role}: ${lastChange.reason}`,
    dbSizeInUseBytes: inUseBytes,
    quotaBytes: Math.max(quotaBytes, 0),
    alarms: replica.alarms().map(({ memberId, alarm }) => `${alarm} ${memberId}`),
    ...(raft.fork && { forkIndex: raft.fork.index }),
    isLearner: confState.learners.includes(id) || confState.learnersNext.includes(id),
    level: state.level,
    changes: status.history.map(({ wallMs, term, role, reason, leaderId }) => {
      return `${formatTime(wallMs)} term ${term} ${role}: ${reason}, leader ${leaderId ?? 'unknown'}`
    }),
  }
}

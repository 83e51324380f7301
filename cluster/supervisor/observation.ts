/** The state of one process: as the supervisor sees it, and as its health endpoint reports it. */
import type { RaftActivity } from '../../raft/index.ts'
import type { MemberStatus } from '../../store/client/index.ts'
import type { HealthStatus } from '../health/health-server.ts'
import type { ProcessView } from './supervised-process.ts'

export interface Observation {
  readonly view: ProcessView
  /** Undefined if it did not respond. */
  readonly health: HealthStatus | undefined
  readonly isCut: boolean
  /** It runs on another machine, which sends no heartbeats. */
  readonly isUnreachable?: boolean
  /** The last error in its log, while it is not working. */
  readonly lastError?: string | undefined
}

/** The `detail` in a store member's `/status`. */
export type MemberDetail = MemberStatus & { readonly activity?: RaftActivity; readonly voterCount?: number }

/** Undefined unless the process is a store member that responded. */
export function memberStatusOf(one: Observation): MemberDetail | undefined {
  const detail = one.health?.detail
  return isMemberStatus(detail) ? detail : undefined
}

function isMemberStatus(value: unknown): value is MemberStatus {
  return (
    typeof value === 'object' &&
    value !== null &&
    'role' in value &&
    'commitIndex' in value &&
    'term' in value
  )
}

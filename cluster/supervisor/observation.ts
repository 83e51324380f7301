/** The state of one process: as the supervisor sees it, and as its health endpoint reports it. */
import type { MemberStatus } from '../../store/client/index.ts'
import type { HealthStatus } from '../../lib/component/health-server.ts'
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { ProcessView } from '../host/supervised-process.ts'
import type { MemberDetail } from '../../store/startup/member-detail.ts'

export interface Observation {
  readonly view: ProcessView
  /** Undefined if it did not respond. */
  readonly health: HealthStatus | undefined
  readonly isCut: boolean
  /** Its whole machine or node has an injected fault, which is reported in its place. */
  readonly hasHostFault?: boolean
  /** It runs on another machine, which sends no heartbeats. */
  readonly isUnreachable?: boolean
  /** Of a member: whether its directory has data. Undefined if it need not have any yet. */
  readonly hasData?: boolean | undefined
  /** Of a member: it has not been seen to vote yet. */
  readonly isJoining?: boolean | undefined
  /** Its machine is short of CPU, so silence does not show a failure. */
  readonly isStarved?: boolean | undefined
  /** Of a member on another machine: what is wrong with its links, disk and clock there. */
  readonly impairments?: readonly Impairment[]
  /** The last error in its log, while it is not working. */
  readonly lastError?: string | undefined
  /** Machines that run a release before 0.7.0 send none, so their errors prove no loss of data. */
  readonly lastErrorCode?: string | undefined
}

export type { MemberDetail }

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

/** Whether it can do its job. One that was just cut off may not know better yet. */
export function isWorking({ health, isCut }: Observation): boolean {
  return health?.ready === true && !isCut
}

export function isStalled({ health }: Observation): boolean {
  return health?.problems?.some(({ code }) => code === 'process-stalled') ?? false
}

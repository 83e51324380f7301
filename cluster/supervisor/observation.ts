/** The state of one process: as the supervisor sees it, and as its health endpoint reports it. */
import type { MemberStatus } from '../../store/client/index.ts'
import type { HealthStatus } from '../../lib/component/health-server.ts'
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { ProcessView } from '../host/supervised-process.ts'
import type { MemberDetail } from '../../store/startup/member-detail.ts'

export interface ProcessObservation {
  readonly view: ProcessView
  /** Undefined if the process did not respond. */
  readonly health: HealthStatus | undefined
  readonly isCut: boolean
  /** The process's whole machine or node has an injected fault, which `status` reports instead. */
  readonly hasHostFault?: boolean
  /** The process runs on another machine, which has stopped sending heartbeats. */
  readonly isUnreachable?: boolean
  /**
   * Only for a member: whether its directory has data. Undefined if the member is not yet expected to have
   * any.
   */
  readonly hasData?: boolean | undefined
  /** Only for a member: it has not been seen to vote yet. */
  readonly isJoining?: boolean | undefined
  /** The machine is short of CPU, so silence does not show a failure. */
  readonly isStarved?: boolean | undefined
  /** Only for a member on another machine: the impairments of its links, disk and clock there. */
  readonly impairments?: readonly Impairment[]
  /** The last error in the process's log, while the process is not working. */
  readonly lastError?: string | undefined
  /** A machine that runs a release before 0.7.0 sends no code, so its errors prove no loss of data. */
  readonly lastErrorCode?: string | undefined
}

export type { MemberDetail }

/** Undefined unless the process is a store member that responded. */
export function memberStatusOf(one: ProcessObservation): MemberDetail | undefined {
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

/** Whether the process can do its job. One that was just isolated may still report itself as ready. */
export function isWorking({ health, isCut }: ProcessObservation): boolean {
  return health?.ready === true && !isCut
}

export function isStalled({ health }: ProcessObservation): boolean {
  return health?.problems?.some(({ code }) => code === 'process-stalled') ?? false
}

/** The request and response types of the supervisor's operations. */

export interface OperationRequest {
  readonly operation:
    | 'machine remove'
    | 'member add'
    | 'member remove'
    | 'member replace'
    | 'node add'
    | 'node remove'
    | 'recover'
  readonly target?: string | undefined
  readonly force?: boolean | undefined
}

export interface RecoveryPlan {
  readonly survivor: string
  readonly revision: number
  readonly lastIndex: number
  /** Members that cannot be examined. Writes that only they stored are lost. */
  readonly unreachable: readonly string[]
  /** The unreachable members that still have a data directory on this machine. */
  readonly withData: readonly string[]
}

/** Each step of an operation has its own, shorter deadline. */
export const operationTimeoutMs = 60 * 60_000

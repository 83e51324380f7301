/** The request and response types of the supervisor's operations. */

export const supervisorOperationNames = [
  'machine remove',
  'member add',
  'member remove',
  'member replace',
  'node add',
  'node remove',
  'recover',
  'reset',
  'rotate',
] as const

export interface OperationRequest {
  readonly operation: (typeof supervisorOperationNames)[number]
  readonly target?: string | undefined
  readonly force?: boolean | undefined
  /** The timeout of each step. Default: a limit that suits the step. */
  readonly timeoutMs?: number | undefined
}

export interface RecoveryPlan {
  readonly survivor: string
  readonly revision: number
  readonly lastIndex: number
  /** Members that cannot be examined. Writes that only they stored are lost. */
  readonly unreachable: readonly string[]
  /** The unreachable members that still have a data directory on this machine. */
  readonly withData: readonly string[]
  /** The addresses of the other machines, if they may have a quorum, or a recovered store, of their own. */
  readonly possibleQuorum?: readonly string[]
}

/** Each step of an operation has its own, shorter deadline. */
export const operationTimeoutMs = 24 * 3_600_000

/** What the user confirms, as rows of a label and a sentence. */
export function describeRecovery(plan: RecoveryPlan): readonly (readonly [string, string])[] {
  // A supervisor of release 0.3.0 does not send `possibleQuorum`.
  const { survivor, revision, lastIndex, unreachable, withData, possibleQuorum = [] } = plan
  const warning = `${possibleQuorum.join(' and ')} may still form a majority. Everything that they acknowledge is discarded, so power them off first`
  return [
    [
      'Kept',
      `everything that ${survivor} stores: revision ${revision}, and its log up to entry ${lastIndex}`,
    ],
    ['May be lost', `acknowledged writes that reached only ${unreachable.join(' and ') || 'other members'}`],
    ...(possibleQuorum.length > 0 ? [['Warning', warning] as const] : []),
    ['Old data', 'is moved aside, not deleted'],
    ...withData.map(
      (name) =>
        ['Try first', `${name} still has a data directory; if it can be started, nothing is lost`] as const,
    ),
  ]
}

/** The result of a check. `unknown` is a third result and never counts as success. */

/** What a checker knows besides its message, for a report to highlight. */
export interface ViolationDetails {
  /** The stack of the error, if a task has thrown one. */
  readonly stack?: string
  /** The indexes of the Raft entries that the message names, in its order. */
  readonly entries?: readonly number[]
  /** The revision of the change that broke an invariant. */
  readonly revision?: number
  /** The component that had work left when a wait for convergence timed out. */
  readonly component?: string | undefined
}

export type Violate = (checker: string, message: string, details?: ViolationDetails) => void

export interface Violation extends ViolationDetails {
  /** The checker that found the violation. */
  readonly checker: string
  readonly message: string
  /** When the violation became visible, on the history's clock. */
  readonly atMs: number
  /** The ids of the operations that contradict each other or the log. */
  readonly operations: readonly number[]
  /** From the search for a linearization: the ids with which the longest valid order ends. */
  readonly order?: readonly number[]
  /** If an application's replicas have diverged: by replica, the ids of the writes that only others have. */
  readonly lacking?: Readonly<Record<string, readonly number[]>>
}

export const orderShownMax = 10

export interface Verdict {
  readonly result: 'held' | 'violated' | 'unknown'
  /** The earliest first. */
  readonly violations: readonly Violation[]
  /** Reasons why the run is inconclusive. */
  readonly doubts: readonly string[]
}

export function verdictOf(violations: readonly Violation[], doubts: readonly string[] = []): Verdict {
  const unrefuted = doubts.length > 0 ? 'unknown' : 'held'
  return {
    result: violations.length > 0 ? 'violated' : unrefuted,
    violations: violations.toSorted((a, b) => a.atMs - b.atMs),
    doubts,
  }
}

export function mergeVerdicts(verdicts: readonly Verdict[]): Verdict {
  return verdictOf(
    verdicts.flatMap(({ violations }) => violations),
    verdicts.flatMap(({ doubts }) => doubts),
  )
}

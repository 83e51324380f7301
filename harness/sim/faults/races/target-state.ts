/**
 * The target state of a repeated scenario: the rare state that the repetition tries to reach. A run with a
 * target state is a *targeted run*. `races.ts` explains sites.
 */

/** What a repeated scenario does differently. */
export interface TargetState {
  /**
   * The coverage counter to reach. If it belongs to a site, the first request that can reach the counter gets
   * the race that the counter needs.
   */
  readonly counter: string
  /** Seeds the random races, so that each attempt gets different ones. */
  readonly attempt: number
}

export const sitePrefixes: Readonly<Record<'return' | 'raise' | 'replace' | 'write', string>> = {
  return: 'an object returns just before ',
  raise: 'a spec is edited just before ',
  replace: 'an object is replaced just before ',
  write: 'a precondition stops ',
}
/**
 * A rare state does not expose a bug every time, so the search targets it until this many runs have reached
 * it.
 */
const reachedEnough = 3

/**
 * The target state of the next repetition, or undefined to give up. To reach a site's counter, the run must
 * stay the same up to the request (attempt 0). To reach any other counter, the run needs different races.
 * `runs` is the number of runs that have reached the counter.
 */
export function nextTargetState(
  last: TargetState | undefined,
  counter: string,
  runs: number,
): TargetState | undefined {
  // Whether the stale cache does harm depends on the seed's actions, so each seed gets one attempt.
  if (isStuckCounter(counter)) return last || runs >= 2 * reachedEnough ? undefined : { counter, attempt: 1 }
  if (runs >= reachedEnough) return undefined
  const isSite = Object.values(sitePrefixes).some((prefix) => counter.startsWith(prefix))
  if (isSite) return last || runs > 0 ? undefined : { counter, attempt: 0 }
  return !last || last.counter === counter ? { counter, attempt: (last?.attempt ?? 0) + 1 } : undefined
}

/** A value for `TargetState.counter` that gives the requests of the site many more races. */
export function racesAt(site: string): string {
  return `races at ${site}`
}

/** The counter of a live list that is sent while the sender's watch of that kind delivers nothing. */
export function stuckBefore(site: string): string {
  return `a watch is stuck before ${site}`
}

export function isStuckCounter(counter: string): boolean {
  return counter.startsWith(stuckBefore(''))
}

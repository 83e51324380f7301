/** The aim of a repeated scenario. `races.ts` explains sites. */

/** What a repeated scenario does differently. */
export interface TargetState {
  /** If this counter belongs to a site, the first request that can reach the counter gets the race for it. */
  readonly counter: string
  /** Selects other random races. */
  readonly attempt: number
}

export const sitePrefixes: Readonly<Record<'return' | 'raise' | 'replace' | 'write', string>> = {
  return: 'an object returns just before ',
  raise: 'a spec is edited just before ',
  replace: 'an object is replaced just before ',
  write: 'a precondition stops ',
}
/** A rare state need not do harm when it is reached, so the search aims at it until this many runs have. */
const reachedEnough = 3

/**
 * The aim of the next repetition, or undefined to give up. For a site's counter, the run must stay the same
 * up to the request (attempt 0). For any other counter, it needs other races. `runs` is the number of runs
 * that have reached the counter.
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

/** As the `counter` of an aim, this text gives the requests of the site many more races. */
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

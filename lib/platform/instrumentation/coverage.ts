/**
 * Coverage counters mark states that the simulation must reach in some run: a guard that refuses, a retry, a
 * recovery path. Line coverage shows that a guard was evaluated; a counter shows that it was needed.
 *
 *     sometimes('raft: a vote is refused because the log is behind')
 *     sometimes('wal: recovery cuts a torn tail', tornBytes > 0)
 *
 * A call is also the declaration. `npm run sim` finds the calls in the source and lists those that no seed
 * reached, so the name must be a string literal. Counters never influence the code that they observe.
 */

let counts: Map<string, number> | undefined

/**
 * Counts one occurrence if `condition` holds. Otherwise it records only that the call was reached. Outside
 * the simulation this costs one comparison.
 */
export function sometimes(name: string, condition: boolean = true): void {
  counts?.set(name, (counts.get(name) ?? 0) + Number(condition))
}

/** For a name that is known only at run time. The first call declares it. */
export function sometimesAt(name: string, condition: boolean): void {
  sometimes(name, condition)
}

/** Starts counting from zero in this process. The returned map is updated until the next call. */
export function startCounting(): ReadonlyMap<string, number> {
  counts = new Map()
  return counts
}

/** An operation on a register, reduced to what it demands of the value and what it leaves there. */
import type { Timed } from '../../history/model-operation.ts'
import type { ValueKey } from '../../history/values.ts'

/** A compare-and-swap that succeeded or is pending reads and writes. One that failed only excludes. */
export interface RegisterAccess extends Timed {
  readonly reads: ValueKey | undefined
  readonly excludes: ValueKey | undefined
  readonly writes: ValueKey | undefined
}

/** Where a value comes from: its only write, the initial state alone, or more than one of those. */
export type Source = RegisterAccess | 'initial' | 'several'

export function valueSourcesOf(
  accesses: readonly RegisterAccess[],
  initial: ValueKey,
): ReadonlyMap<ValueKey | undefined, Source> {
  const sources = new Map<ValueKey, Source>([[initial, 'initial']])
  for (const access of accesses)
    if (access.writes !== undefined)
      sources.set(access.writes, sources.has(access.writes) ? 'several' : access)
  return sources
}

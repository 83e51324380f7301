/** Places the operations of a valid order in time. */
import type { Trace } from './trace.ts'

export interface LinearizationPoint {
  readonly call: number
  /** Between the operation's call and its return, and not before the previous point. */
  readonly atMs: number
  /** The model's state afterwards. */
  readonly state: string
  readonly isChange: boolean
}

/** Each linearization point is halfway between the earliest and the latest time that the order allows. */
export function pointsOf({ linearization, calls }: Trace): readonly LinearizationPoint[] {
  if (linearization === undefined) return []
  const { order, stuck, initialState } = linearization
  let earliestMs = -Infinity
  let latestMs = calls[stuck]?.returnMs ?? Infinity
  let state = initialState
  const latest = order
    .toReversed()
    .map(([id]) => {
      const { outcome, returnMs = Infinity } = calls[id] ?? {}
      // An operation with an unknown outcome can take effect after its client has given up.
      if (outcome === 'ok') latestMs = Math.min(latestMs, returnMs)
      return latestMs
    })
    .reverse()
  return order.map(([call, next], index) => {
    earliestMs = Math.max(earliestMs, calls[call]?.callMs ?? earliestMs)
    state = next ?? state
    return {
      call,
      atMs: (earliestMs + (latest[index] ?? earliestMs)) / 2,
      state,
      isChange: next !== undefined,
    }
  })
}

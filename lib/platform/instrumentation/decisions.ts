/**
 * Tells the simulation when a component begins to decide something, such as one reconcile. The simulation
 * then checks that each irreversible action of that decision uses data from after the decision began.
 */

let observer: ((signal: AbortSignal) => void) | undefined

/**
 * Requests that carry `signal` belong to this decision, until the next one begins with the same signal.
 * Outside the simulation this costs one comparison.
 */
export function beginDecision(signal: AbortSignal): void {
  observer?.(signal)
}

/** Replaces the observer of this process. */
export function observeDecisions(next: (signal: AbortSignal) => void): void {
  observer = next
}

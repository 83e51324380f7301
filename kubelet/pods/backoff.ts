/**
 * Exponential backoff: 10 s, doubling up to 300 s, and reset after ten minutes without a failure. The first
 * retry is immediate. Pure; times are on the monotonic clock.
 *
 * As upstream, a new kubelet starts without backoffs. A restart count cannot tell crashes from reboots.
 *
 * Source: client-go `util/flowcontrol/backoff.go`, kubelet's `MaxContainerBackOff`.
 */

export interface BackoffState {
  /** The current delay. */
  readonly delayMs: number
  /** When the delay was last updated. */
  readonly sinceMs: number
}

export interface BackoffLimits {
  readonly initialMs: number
  readonly maxMs: number
  /** The delay resets after this long without a failure. */
  readonly forgetAfterMs: number
}

export const crashBackoffLimits: BackoffLimits = { initialMs: 10_000, maxMs: 300_000, forgetAfterMs: 600_000 }
/** For failures that usually resolve quickly, such as a missing ConfigMap, volume or IP address. */
export const quickBackoff: BackoffLimits = { initialMs: 500, maxMs: 60_000, forgetAfterMs: 600_000 }

/** For a node with a lower maximum (KEP-5593). */
export function crashBackoffLimitsOf(maxMs = crashBackoffLimits.maxMs): BackoffLimits {
  return { ...crashBackoffLimits, initialMs: Math.min(crashBackoffLimits.initialMs, maxMs), maxMs }
}

/** Returns the backoff after another attempt at `nowMs`. */
export function nextBackoff(
  previous: BackoffState | undefined,
  nowMs: number,
  limits = crashBackoffLimits,
): BackoffState {
  if (previous === undefined || nowMs - previous.sinceMs > limits.forgetAfterMs) {
    return { delayMs: limits.initialMs, sinceMs: nowMs }
  }
  return { delayMs: Math.min(previous.delayMs * 2, limits.maxMs), sinceMs: nowMs }
}

/** The earliest time for a retry after a failure at `failedAtMs`. */
export function retryAtMs(
  backoff: BackoffState | undefined,
  failedAtMs: number,
  limits = crashBackoffLimits,
): number {
  const isForgotten = backoff === undefined || failedAtMs - backoff.sinceMs > limits.forgetAfterMs
  return isForgotten ? failedAtMs : failedAtMs + backoff.delayMs
}

/**
 * The one measure of progress: the gaps between the successes of some work. Every interruption of clients
 * is measured by `gapOf`. Pure. Times are on the monotonic clock.
 *
 *     successes   | | | |     fault ✗  |                      | | | |
 *                                      └ was in flight        └ resumedMs
 *                                      ◀──────── gapMs ───────▶
 */
import { isDefined } from '../../platform/narrowing.ts'
import { silencesMs } from '../../platform/timeouts/liveness.ts'

export const progressKinds = ['write', 'watch', 'scale', 'bind'] as const
export type ProgressKind = (typeof progressKinds)[number]

export const progressNames: Readonly<Record<ProgressKind, string>> = {
  write: 'API writes',
  watch: 'watch events',
  scale: 'Deployment scaling',
  bind: 'pod scheduling',
}

export interface Success {
  readonly startMs: number
  readonly endMs: number
}

export interface ProgressGap {
  /** The longest time without a success. That gap may not have ended yet. */
  readonly gapMs: number
  /** When the longest gap began. */
  readonly fromMs: number
  /**
   * When the work resumed after a fault at the start of the period. It is undefined until work that began
   * after the fault has succeeded.
   */
  readonly resumedMs: number | undefined
}

export interface WorkGap extends ProgressGap {
  readonly kind: ProgressKind
  readonly lastError: string | undefined
}

/** The gap in the period from `sinceMs` to `nowMs`. The successes must be in order of their ends. */
export function gapOf(successes: readonly Success[], sinceMs: number, nowMs: number): ProgressGap {
  const recent = successes.slice(successes.findLastIndex(({ endMs }) => endMs < sinceMs) + 1)
  let gapMs = 0
  let fromMs = sinceMs
  let resumedMs = sinceMs
  let previousMs = sinceMs
  for (const { endMs } of recent) {
    if (endMs - previousMs > gapMs) {
      gapMs = endMs - previousMs
      fromMs = previousMs
      // Work that was in flight can succeed just after the fault, so the fault's gap may begin a little
      // later. A gap that begins much later has another cause.
      if (fromMs - sinceMs < silencesMs.requests) resumedMs = endMs
    }
    previousMs = endMs
  }
  const longest =
    nowMs - previousMs > gapMs ? { gapMs: nowMs - previousMs, fromMs: previousMs } : { gapMs, fromMs }
  return { ...longest, resumedMs: recent.some(({ startMs }) => startMs >= sinceMs) ? resumedMs : undefined }
}

/** The results of one loop of a probe. */
export interface Track {
  readonly kind: ProgressKind
  readonly successes: Success[]
  /** Why the latest attempt failed, if it did. */
  lastError?: string | undefined
}

/** One gap for each kind of work. If several loops do one kind, the longest of their gaps counts. */
export function worstGaps(tracks: readonly Track[], sinceMs: number, nowMs: number): readonly WorkGap[] {
  const all = tracks
    .map(({ kind, successes, lastError }) => ({ kind, ...gapOf(successes, sinceMs, nowMs), lastError }))
    .sort((one, other) => other.gapMs - one.gapMs)
  return progressKinds
    .map((kind) => {
      const own = all.filter((gap) => gap.kind === kind)
      const latestMs = Math.max(...own.map(({ resumedMs = Number.POSITIVE_INFINITY }) => resumedMs))
      return own[0] ? { ...own[0], resumedMs: Number.isFinite(latestMs) ? latestMs : undefined } : undefined
    })
    .filter(isDefined)
}

/** Returns a phrase such as `no pod scheduling for 12.3 s`. */
export function describeGap({ kind, gapMs, lastError }: WorkGap): string {
  return `no ${progressNames[kind]} for ${(gapMs / 1000).toFixed(1)} s${lastError ? ` (${lastError})` : ''}`
}

/** The successes of a progress probe, and the gaps between them. Times are on the monotonic clock. */
import { silencesMs } from '../../platform/liveness.ts'

export const progressKinds = ['write', 'watch', 'scale', 'bind'] as const
export type ProgressKind = (typeof progressKinds)[number]

export const progressNames: Readonly<Record<ProgressKind, string>> = {
  write: 'API writes',
  watch: 'watch events',
  scale: 'Deployment scaling',
  bind: 'pod scheduling',
}

/** The longest time without a success. It may still be open. */
export interface Gap {
  readonly kind: ProgressKind
  readonly gapMs: number
  /**
   * The end of the gap at the start of the period. Undefined until work that began within the period has
   * succeeded.
   */
  readonly resumedMs: number | undefined
  readonly lastError: string | undefined
}

/** One loop of the probe. */
class Track {
  readonly kind: ProgressKind
  readonly #successes: { readonly startMs: number; readonly endMs: number }[] = []
  #lastError: string | undefined

  constructor(kind: ProgressKind) {
    this.kind = kind
  }

  succeed(startMs: number, endMs: number): void {
    this.#successes.push({ startMs, endMs })
    this.#lastError = undefined
  }

  fail(error: string): void {
    this.#lastError = error
  }

  gap(sinceMs: number, nowMs: number): Gap {
    const recent = this.#successes.slice(this.#successes.findLastIndex(({ endMs }) => endMs < sinceMs) + 1)
    let [gapMs, resumedMs, previousMs] = [0, sinceMs, sinceMs]
    for (const { endMs } of recent) {
      // Work that was in flight may still succeed. A gap that begins later than that has another cause.
      if (endMs - previousMs > gapMs && previousMs - sinceMs < silencesMs.requests) resumedMs = endMs
      gapMs = Math.max(gapMs, endMs - previousMs)
      previousMs = endMs
    }
    return {
      kind: this.kind,
      gapMs: Math.max(gapMs, nowMs - previousMs),
      resumedMs: recent.some(({ startMs }) => startMs >= sinceMs) ? resumedMs : undefined,
      lastError: this.#lastError,
    }
  }
}

export class ProgressRecord {
  readonly #tracks: Track[] = []

  add(kind: ProgressKind): Track {
    const track = new Track(kind)
    this.#tracks.push(track)
    return track
  }

  /** Of the worst track of each kind. */
  gaps(sinceMs: number, nowMs: number): readonly Gap[] {
    const all = this.#tracks
      .map((track) => track.gap(sinceMs, nowMs))
      .sort((one, other) => other.gapMs - one.gapMs)
    return progressKinds.flatMap((kind) => {
      const own = all.filter((gap) => gap.kind === kind)
      const latestMs = Math.max(...own.map(({ resumedMs = Number.POSITIVE_INFINITY }) => resumedMs))
      return own[0] ? { ...own[0], resumedMs: Number.isFinite(latestMs) ? latestMs : undefined } : []
    })
  }
}

/** `no pod scheduling for 12.3 s` */
export function describeGap({ kind, gapMs, lastError }: Gap): string {
  return `no ${progressNames[kind]} for ${(gapMs / 1000).toFixed(1)} s${lastError ? ` (${lastError})` : ''}`
}

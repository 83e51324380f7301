/**
 * Compaction by the clock, decided on the leader. Pure but for its own memory: `tick` is told the time and
 * the revision and says what to compact.
 *
 *   periodic  samples the revision ten times per interval; compacts, every min(period, 1 h), what was current
 *             a period ago
 *   revision  every five minutes, all but the newest `retention` revisions
 *
 * Source: etcd `v3compactor/periodic.go`, `v3compactor/revision.go`.
 */
/**
 * `periodic`: history older than `retentionMs` goes; `revision`: all but the latest `retention` revisions.
 */
export type AutoCompaction =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly retention: number }

const hourMs = 3_600_000
const samplesPerInterval = 10
const revisionEveryMs = 300_000

interface Sample {
  readonly atMs: number
  readonly revision: number
}

export class AutoCompactor {
  readonly #options: AutoCompaction
  #samples: Sample[] = []
  #lastSampleMs = Number.NEGATIVE_INFINITY
  #lastCompactionMs: number
  #lastRevision = 0

  constructor(options: AutoCompaction, nowMs: number) {
    this.#options = options
    this.#lastCompactionMs = nowMs
  }

  /** The revision to compact now, if any. Call every second or so, on the leader and elsewhere. */
  tick(now: {
    readonly atMs: number
    readonly revision: number
    readonly isLeader: boolean
  }): number | undefined {
    const revision = this.#options.mode === 'revision' ? this.#byRevision(now) : this.#byPeriod(now)
    if (revision === undefined || !now.isLeader || revision <= Math.max(1, this.#lastRevision))
      return undefined
    this.#lastRevision = revision
    return revision
  }

  #byRevision({ atMs, revision }: Sample): number | undefined {
    if (this.#options.mode !== 'revision' || atMs - this.#lastCompactionMs < revisionEveryMs) return undefined
    this.#lastCompactionMs = atMs
    return revision - this.#options.retention
  }

  #byPeriod({ atMs, revision }: Sample): number | undefined {
    if (this.#options.mode !== 'periodic') return undefined
    const { retentionMs } = this.#options
    const intervalMs = Math.min(retentionMs, hourMs)
    if (atMs - this.#lastSampleMs >= intervalMs / samplesPerInterval) {
      this.#lastSampleMs = atMs
      this.#samples.push({ atMs, revision })
    }
    if (atMs - this.#lastCompactionMs < intervalMs) return undefined
    const old = this.#samples.filter((sample) => sample.atMs <= atMs - retentionMs)
    const newest = old[old.length - 1]
    if (newest === undefined) return undefined
    this.#samples = this.#samples.slice(old.length - 1)
    this.#lastCompactionMs = atMs
    return newest.revision
  }
}

/**
 * Decides when the leader compacts automatically. It does no I/O: `tick` takes the time and the current
 * revision, and returns the revision to compact.
 *
 *   periodic  every min(retention, 1 h), compacts to the revision that was current one retention period
 *             ago; samples the revision ten times per interval
 *   revision  every five minutes, compacts all but the newest `retention` revisions
 *
 * Source: etcd `v3compactor/periodic.go`, `v3compactor/revision.go`.
 */
/** `periodic` keeps `retentionMs` of history; `revision` keeps the latest `retention` revisions. */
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

  constructor(options: AutoCompaction, nowMs: number) {
    this.#options = options
    this.#lastCompactionMs = nowMs
  }

  /**
   * Returns the revision to compact now, if any. Call about once a second on every member. An idle store gets
   * the same revision again, because the proposal may have been lost.
   */
  tick(now: {
    readonly atMs: number
    readonly revision: number
    readonly isLeader: boolean
  }): number | undefined {
    const revision = this.#options.mode === 'revision' ? this.#byRevision(now) : this.#byPeriod(now)
    return revision !== undefined && revision > 1 && now.isLeader ? revision : undefined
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

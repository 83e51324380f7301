/** Computes failover statistics from a probe's write records. Pure. Times are on the monotonic clock. */
import { isDefined } from '../../platform/narrowing.ts'
import { type ProgressGap, gapOf } from './progress-record.ts'

/** The times at which one write was sent and, if it succeeded, acknowledged. */
export interface WriteRecord {
  readonly sequence: number
  readonly sentMs: number
  readonly ackedMs: number | undefined
  /** Why the write failed. Undefined while it is in flight, and after a success. */
  readonly error: string | undefined
}

/** What is stored under a probe's key. */
export interface StoredWrite {
  readonly sequence: number
  /** How often the write was applied. More than once is a duplicate. */
  readonly version: number
}

/** The measurements in `skedia kill leader --json`. */
export interface FaultFigures {
  /** The time from the fault until writes resumed. Undefined if they did not. */
  readonly failoverMs: number | undefined
  /** Writes that took longer than `slowMs` or were not acknowledged at all. */
  readonly delayed: number
  readonly acknowledged: number
}

/** A write slower than this is counted as delayed. */
export const slowMs = 100

export function failoverStatsOf(records: readonly WriteRecord[], faultMs: number): FaultFigures {
  const { resumedMs } = gapInWrites(records, faultMs)
  return {
    failoverMs: resumedMs === undefined ? undefined : resumedMs - faultMs,
    delayed: records.filter((one) => one.ackedMs === undefined || one.ackedMs - one.sentMs > slowMs).length,
    acknowledged: records.filter((one) => one.ackedMs !== undefined).length,
  }
}

/** The gap in the acknowledgements between `sinceMs` and the last acknowledgement. */
export function gapInWrites(records: readonly WriteRecord[], sinceMs: number): ProgressGap {
  const successes = records
    .map(({ sentMs, ackedMs }) => (ackedMs === undefined ? undefined : { startMs: sentMs, endMs: ackedMs }))
    .filter(isDefined)
    .sort((one, other) => one.endMs - other.endMs)
  return gapOf(successes, sinceMs, successes.at(-1)?.endMs ?? sinceMs)
}

/** Whether `count` consecutive writes sent after the fault were acknowledged, however slowly. */
export function hasResumed(
  records: readonly WriteRecord[],
  options: { faultMs: number; count: number },
): boolean {
  const after = records.filter((one) => one.sentMs >= options.faultMs)
  const end = after.findLastIndex((one) => one.ackedMs !== undefined) + 1
  return (
    end >= options.count && after.slice(end - options.count, end).every((one) => one.ackedMs !== undefined)
  )
}

/** Which acknowledged writes are missing, and which writes were applied more than once. */
export function compareWithStored(
  records: readonly WriteRecord[],
  stored: readonly StoredWrite[],
): { readonly lost: readonly number[]; readonly duplicated: readonly number[] } {
  const present = new Set(stored.map((one) => one.sequence))
  return {
    lost: records
      .filter((one) => one.ackedMs !== undefined && !present.has(one.sequence))
      .map((one) => one.sequence),
    duplicated: stored.filter((one) => one.version > 1).map((one) => one.sequence),
  }
}

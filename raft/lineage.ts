/**
 * A log's lineage records which leader wrote each part of it, and outlives the log's compaction.
 *
 * Raft assumes that a member never forgets what it has synced. One that is reverted to an older copy can
 * elect a leader that lacks committed entries, or a second leader for a term. The history then *forks*, and
 * index and term no longer identify an entry. A leader therefore puts a random number, the incarnation of its
 * process, into its first entry. A leader only appends, so logs with the same epoch at an index are equal up
 * to that index.
 *
 *   index   1      40          75
 *   m1      │ 1/a7 │ 2/c3 ─────────────▶      term/incarnation
 *   m2      │ 1/a7 │ 2/9e      │ 3/9e ─▶      forked at entry 40, although the terms are equal there
 *
 * Kafka's leader epochs and PostgreSQL's timeline histories serve a similar purpose.
 */
import type { Random } from '../lib/platform/random.ts'
import type { Entry, LogIndex, LogPosition } from './types.ts'
import { toLogIndex } from './types.ts'

/** The entries of one leader, from `index` until the next epoch. */
export interface Epoch extends LogPosition {
  /** The random number of the leader's process. Zero if unknown, as for releases up to 0.6.0. */
  readonly incarnation: number
}

/** Epochs in log order. Nothing is known about entries before the first epoch. */
export type Lineage = readonly Epoch[]

export interface LineageHistory {
  /** The lineage of the whole log, including its uncommitted entries. */
  readonly lineage: Lineage
  readonly commitIndex: LogIndex
}

/** The most epochs that a lineage keeps. A member that has missed more leaders cannot be compared. */
const epochsMax = 1000
const incarnationBytes = 4

/** Returns the first index at which the histories are proven to have forked, if there is one. */
export function findFork(one: LineageHistory, other: LineageHistory): LogIndex | undefined {
  const committed = firstDifference(one.lineage, other.lineage, Math.min(one.commitIndex, other.commitIndex))
  if (committed !== undefined) return committed
  // Also look for two leaders of one term, even among uncommitted entries. The consistency check of appends
  // compares only terms, so it cannot tell their entries apart.
  const byTerm = new Map(other.lineage.map((epoch) => [epoch.term, epoch]))
  return one.lineage.find((epoch) => differ(epoch, byTerm.get(epoch.term)))?.index
}

/** Returns the first index up to `lastIndex` that the lineages attribute to different leaders. */
export function firstDifference(one: Lineage, other: Lineage, lastIndex: number): LogIndex | undefined {
  const differsAt = (index: number): boolean => differ(epochAt(one, index), epochAt(other, index))
  if (!differsAt(lastIndex)) return undefined
  return toLogIndex(Math.min(...[...one, ...other].map(({ index }) => index).filter(differsAt)))
}

function epochAt(lineage: Lineage, index: number): Epoch | undefined {
  return lineage.findLast((epoch) => epoch.index <= index)
}

function differ(one: Epoch | undefined, other: Epoch | undefined): boolean {
  if (!one || !other) return false
  if (one.term !== other.term) return true
  return one.incarnation !== 0 && other.incarnation !== 0 && one.incarnation !== other.incarnation
}

/** Returns the lineage after the log's next entry, as the same object unless the entry begins a term. */
export function extendLineage(lineage: Lineage, { index, term, kind, data }: Entry): Lineage {
  if (lineage.at(-1)?.term === term) return lineage
  const hasIncarnation = kind === 'empty' && data.length === incarnationBytes
  const incarnation = hasIncarnation ? data.reduce((sum, byte) => sum * 256 + byte, 0) : 0
  return [...lineage.slice(1 - epochsMax), { index, term, incarnation }]
}

/** The lineage of a log of which only one position is known. */
export function lineageFrom({ index, term }: LogPosition): Lineage {
  return index === 0 ? [] : [{ index, term, incarnation: 0 }]
}

/** Returns the data for the first entry of each term that this process leads. */
export function drawIncarnation(random: Random): Uint8Array {
  return Uint8Array.from({ length: incarnationBytes }, () => random.int(256))
}

/**
 * The key space's digest after each recent entry. Members are compared at one applied index, and a follower
 * may already have applied later entries when it is asked.
 */
import type { StoreState } from './apply.ts'

export interface StateDigest {
  readonly hash: number
  readonly compactRevision: number
  readonly revision: number
}

const entriesMax = 1024
/** The index, and the three numbers of its digest. */
const cellsPerEntry = 4

export function stateDigestOf({ mvcc: { hash, compactRevision, revision } }: StoreState): StateDigest {
  return { hash: hash.at(revision), compactRevision, revision }
}

export class RecentDigests {
  readonly #cells = new Float64Array(entriesMax * cellsPerEntry).fill(-1)

  /** Call after each entry. This allocates nothing. */
  record({ index, mvcc }: StoreState): void {
    const at = (index % entriesMax) * cellsPerEntry
    this.#cells[at] = index
    this.#cells[at + 1] = mvcc.hash.at(mvcc.revision)
    this.#cells[at + 2] = mvcc.compactRevision
    this.#cells[at + 3] = mvcc.revision
  }

  /** Undefined if the entry is too old, or arrived in a snapshot. */
  after(index: number): StateDigest | undefined {
    const at = (index % entriesMax) * cellsPerEntry
    const [found, hash = 0, compactRevision = 0, revision = 0] = this.#cells.subarray(at)
    return found === index ? { hash, compactRevision, revision } : undefined
  }
}

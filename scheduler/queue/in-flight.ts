/**
 * Records cluster changes while pods are being scheduled. When a pod is rejected, the changes since its pop
 * decide whether it is retried immediately. Otherwise it could miss one and wait for the five-minute flush.
 *
 *    changes:   c1  c2  c3  c4  c5
 *                  ▲        ▲
 *                pop a    pop b        a checks c2…c5, b checks c4 and c5, c1 is dropped
 *
 * Beyond `changesMax` entries, the list is cleared and every in-flight pod is retried unconditionally.
 */
import type { ClusterChange } from '../framework/cluster-change.ts'

/** A change. An update of a pending pod applies only to that pod. */
interface Recorded {
  readonly sequence: number
  readonly change: ClusterChange
  readonly onlyUid: string | undefined
}

export class InFlight {
  readonly #changesMax: number
  /** By pod uid, the sequence number of the first change after its pop. */
  readonly #since = new Map<string, number>()
  readonly #overtaken = new Set<string>()
  #changes: Recorded[] = []
  #nextSequence = 0

  constructor(changesMax: number) {
    this.#changesMax = changesMax
  }

  get size(): number {
    return this.#since.size
  }

  has(uid: string): boolean {
    return this.#since.has(uid)
  }

  start(uid: string): void {
    this.#since.set(uid, this.#nextSequence)
  }

  record(change: ClusterChange, onlyUid?: string): void {
    if (this.#since.size === 0) return
    if (this.#changes.length >= this.#changesMax) {
      for (const uid of this.#since.keys()) this.#overtaken.add(uid)
      this.#changes = []
    }
    this.#changes.push({ sequence: this.#nextSequence, change, onlyUid })
    this.#nextSequence += 1
  }

  /** The changes since the pod was popped, or 'overtaken' if the list overflowed. */
  changesFor(uid: string): readonly ClusterChange[] | 'overtaken' {
    if (this.#overtaken.has(uid)) return 'overtaken'
    const since = this.#since.get(uid) ?? this.#nextSequence
    return this.#changes
      .filter(({ sequence, onlyUid }) => sequence >= since && (onlyUid === undefined || onlyUid === uid))
      .map(({ change }) => change)
  }

  /** Stops tracking the pod and drops changes that are no longer needed. */
  end(uid: string): void {
    if (!this.#since.delete(uid)) return
    this.#overtaken.delete(uid)
    if (this.#since.size === 0) {
      this.#changes = []
      return
    }
    // Insertion order is pop order, so the first entry is the oldest.
    const [oldest] = this.#since.values()
    let drop = 0
    for (const { sequence } of this.#changes) {
      if (oldest === undefined || sequence >= oldest) break
      drop += 1
    }
    if (drop > 0) this.#changes.splice(0, drop)
  }
}

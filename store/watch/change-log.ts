/**
 * The newest changes in memory, by revision, shared by all watchers: no copy per watcher. A watcher that
 * falls behind its start reads the backend instead. Revisions are dense: the oldest held and the newest say
 * all.
 *
 * What the backend has not been given yet stays here, however much it is: the next command may read it.
 */
import { AssertionFailed } from '../../platform/assert.ts'
import type { RevisionChanges } from '../mvcc/mvcc.ts'
import type { RecordId } from '../mvcc/record.ts'

/**
 * Bytes held at most of records that the backend has; the newest revision is always held. Under load so few
 * die young, which is cheap for V8's collector.
 */
export const logBytesMax = 512 * 1024
/** A power of two, as is all that the ring grows through. */
const revisionsAtFirst = 1_024

function sizeOf({ changes }: RevisionChanges): number {
  let bytes = 0
  for (const { record } of changes) bytes += record.length + 64
  return bytes
}

export class ChangeLog {
  /** A ring: a revision lies at its number modulo the length. */
  #held: (RevisionChanges | undefined)[] = emptyRing(revisionsAtFirst)
  /**
   * Of the revisions held, at the same places: what leaves need not be looked at, it has long left the cache.
   */
  #sizes = new Float64Array(revisionsAtFirst)
  /** The oldest revision held; 0: none. */
  #first = 0
  #last = 0
  #bytes = 0

  /** Revisions held. */
  get size(): number {
    return this.#first === 0 ? 0 : this.#last - this.#first + 1
  }

  push(changes: RevisionChanges): void {
    const { revision } = changes
    if (this.#first !== 0 && this.#last + 1 !== revision) {
      throw new AssertionFailed(`revision ${revision} is out of order after ${this.#last}`)
    }
    if (this.size === this.#held.length) this.#grow()
    if (this.#first === 0) this.#first = revision
    this.#last = revision
    const sizeBytes = sizeOf(changes)
    this.#held[revision % this.#held.length] = changes
    this.#sizes[revision % this.#held.length] = sizeBytes
    this.#bytes += sizeBytes
  }

  /** The backend has been given all that is here: what is too much may go. */
  stored(): void {
    while (this.#first < this.#last && this.#bytes > logBytesMax) this.#dropFirst()
  }

  #dropFirst(): void {
    const at = this.#first % this.#held.length
    this.#held[at] = undefined
    this.#bytes -= this.#sizes[at] ?? 0
    this.#first += 1
  }

  #grow(): void {
    const [held, sizes] = [this.#held, this.#sizes]
    this.#held = emptyRing(held.length * 2)
    this.#sizes = new Float64Array(held.length * 2)
    for (let revision = this.#first; revision <= this.#last; revision += 1) {
      this.#held[revision % this.#held.length] = held[revision % held.length]
      this.#sizes[revision % this.#held.length] = sizes[revision % held.length] ?? 0
    }
  }

  /** The changes of one revision; undefined when they are no longer, or not yet, here. */
  get(revision: number): RevisionChanges | undefined {
    const held = this.#held[revision % this.#held.length]
    return held?.revision === revision ? held : undefined
  }

  /** A record that is still here. */
  recordAt(recordId: RecordId): Uint8Array | undefined {
    return this.get(recordId.main)?.changes[recordId.sub]?.record
  }

  /** Forgets all; the next push may have any revision. */
  clear(): void {
    this.#held = emptyRing(revisionsAtFirst)
    this.#sizes = new Float64Array(revisionsAtFirst)
    this.#first = 0
    this.#bytes = 0
  }
}

function emptyRing(length: number): (RevisionChanges | undefined)[] {
  return Array.from({ length }, () => undefined)
}

/**
 * An in-memory buffer of recent changes, shared by all watchers. Its revisions are consecutive. A watcher
 * that needs an older revision reads the backend instead.
 *
 * Changes that have not been submitted to the backend are kept regardless of size, because the next command
 * may read them.
 */
import { AssertionFailed } from '../../lib/platform/assert.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { RevisionChanges } from '../mvcc/mvcc.ts'
import type { RecordId } from '../mvcc/record.ts'

/**
 * The size limit for changes that the backend already has. The newest revision is always kept. The limit is
 * small so that, under load, records are freed while still in V8's young generation.
 */
export const changeLogBytesMax = tunable('change log bytes', 512 * 1024, [0, 600])
/** The ring's size is always a power of two. */
const initialRevisions = tunable('change log slots', 1_024, [2])

function sizeOf({ changes }: RevisionChanges): number {
  let bytes = 0
  for (const { record } of changes) bytes += record.length + 64
  return bytes
}

export class ChangeLog {
  /** A ring buffer indexed by revision modulo its length. */
  #held: (RevisionChanges | undefined)[] = emptyRing(initialRevisions())
  /** The size of each revision, stored separately so that eviction does not touch cold objects. */
  #sizes = new Float64Array(initialRevisions())
  /** The oldest buffered revision, or 0 if the buffer is empty. */
  #first = 0
  #last = 0
  #bytes = 0

  /** The number of buffered revisions. */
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

  /** Evicts down to the limit. Call once the backend has all buffered changes. */
  stored(): void {
    while (this.#first < this.#last && this.#bytes > changeLogBytesMax()) this.#dropFirst()
  }

  #dropFirst(): void {
    const at = this.#first % this.#held.length
    this.#held[at] = undefined
    this.#bytes -= this.#sizes[at] ?? 0
    this.#first += 1
  }

  #grow(): void {
    const held = this.#held
    const sizes = this.#sizes
    this.#held = emptyRing(held.length * 2)
    this.#sizes = new Float64Array(held.length * 2)
    for (let revision = this.#first; revision <= this.#last; revision += 1) {
      this.#held[revision % this.#held.length] = held[revision % held.length]
      this.#sizes[revision % this.#held.length] = sizes[revision % held.length] ?? 0
    }
  }

  /** Returns undefined if the revision is not buffered. */
  get(revision: number): RevisionChanges | undefined {
    const held = this.#held[revision % this.#held.length]
    return held?.revision === revision ? held : undefined
  }

  /** Returns undefined if the record is not buffered. */
  recordAt(recordId: RecordId): Uint8Array | undefined {
    return this.get(recordId.main)?.changes[recordId.sub]?.record
  }

  /** Empties the buffer. The next push may have any revision. */
  clear(): void {
    this.#held = emptyRing(initialRevisions())
    this.#sizes = new Float64Array(initialRevisions())
    this.#first = 0
    this.#bytes = 0
  }
}

function emptyRing(length: number): (RevisionChanges | undefined)[] {
  return Array.from({ length }, () => undefined)
}

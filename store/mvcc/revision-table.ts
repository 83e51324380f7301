/**
 * Tracks each key's newest record and its uncompacted history. Each key has a slot, and the columns are typed
 * arrays, so a million keys need a few large buffers instead of a million objects.
 *
 * A key's history, if it has one, is a flat array, oldest first: main, sub, main, sub, … A tombstone's
 * sub-revision is stored as `-1 - sub`.
 */
import { assert, AssertionFailed, defined } from '../../lib/platform/assert.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { RecordWithId, RecordFields, RecordId } from './record.ts'

export interface KeyVersion extends RecordId {
  readonly isTombstone: boolean
}

const initialSlots = tunable('revision table slots', 1024, [2])
const cellsPerRevision = 2

function grown<T extends Float64Array | Int32Array | Uint32Array>(from: T, to: T): T {
  to.set(from)
  return to
}

export class RevisionTable {
  #keys: string[] = []
  #main = new Float64Array(initialSlots())
  #sub = new Int32Array(initialSlots())
  #size = new Int32Array(initialSlots())
  #create = new Float64Array(initialSlots())
  #version = new Float64Array(initialSlots())
  #hash = new Uint32Array(initialSlots())
  readonly #history: (number[] | undefined)[] = []
  readonly #free: number[] = []

  allocate(key: string): number {
    const slot = this.#free.pop() ?? this.#keys.length
    if (slot === this.#main.length) this.#grow()
    this.#keys[slot] = key
    this.#history[slot] = undefined
    return slot
  }

  #grow(): void {
    const length = this.#main.length * 2
    this.#main = grown(this.#main, new Float64Array(length))
    this.#sub = grown(this.#sub, new Int32Array(length))
    this.#size = grown(this.#size, new Int32Array(length))
    this.#create = grown(this.#create, new Float64Array(length))
    this.#version = grown(this.#version, new Float64Array(length))
    this.#hash = grown(this.#hash, new Uint32Array(length))
  }

  /** Frees a slot. Its key must have been removed from the index, and its history must be empty. */
  release(slot: number): void {
    assert(this.#history[slot] === undefined, () => `slot ${slot} is released with a history`)
    this.#main[slot] = 0
    this.#version[slot] = 0
    this.#keys[slot] = ''
    this.#free.push(slot)
  }

  keyOf(slot: number): string {
    return defined(this.#keys[slot], 'key of slot', slot)
  }

  /** Revision of the newest record; 0 in a fresh slot. */
  main(slot: number): number {
    return this.#main[slot] ?? 0
  }

  createRevision(slot: number): number {
    return this.#create[slot] ?? 0
  }

  /** Returns 0 for a tombstone or a fresh slot. */
  version(slot: number): number {
    return this.#version[slot] ?? 0
  }

  /** Sub-revision of the newest record. */
  sub(slot: number): number {
    return this.#sub[slot] ?? 0
  }

  /** Size of the newest record. */
  sizeBytes(slot: number): number {
    return this.#size[slot] ?? 0
  }

  /** The newest record's contribution to the key space hash; 0 until it is sealed. */
  hash(slot: number): number {
    return this.#hash[slot] ?? 0
  }

  newest(slot: number): KeyVersion {
    return {
      main: this.main(slot),
      sub: this.sub(slot),
      isTombstone: this.version(slot) === 0,
    }
  }

  /** Sets the newest record's hash. */
  setHash(slot: number, hash: number): void {
    this.#hash[slot] = hash
  }

  /** Sets a key's newest record and moves the previous one to its history. */
  advance(
    slot: number,
    newest: RecordWithId,
    fields: Pick<RecordFields, 'createRevision' | 'version'>,
  ): void {
    const main = this.main(slot)
    if (main > newest.main)
      throw new AssertionFailed(`revision ${newest.main} follows ${main} of the same key`)
    if (main > 0) {
      const sub = this.sub(slot)
      const markedSub = this.version(slot) === 0 ? -1 - sub : sub
      const history = this.#history[slot]
      if (history) history.push(main, markedSub)
      else this.#history[slot] = [main, markedSub]
    }
    this.#main[slot] = newest.main
    this.#sub[slot] = newest.sub
    this.#size[slot] = newest.record.length
    this.#create[slot] = fields.createRevision
    this.#version[slot] = fields.version
    this.#hash[slot] = 0
  }

  /** The newest record at or before `revision`; undefined when there is none. */
  at(slot: number, revision: number): KeyVersion | undefined {
    if (this.main(slot) <= revision) return this.newest(slot)
    const history = this.#history[slot]
    if (!history) return undefined
    let low = 0
    let high = history.length / cellsPerRevision
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((history[middle * cellsPerRevision] ?? 0) <= revision) low = middle + 1
      else high = middle
    }
    return low === 0 ? undefined : versionAt(history, low - 1)
  }

  /** Returns the sub-revisions of `revision` that were not superseded within it, in no particular order. */
  newestOf(revision: number): readonly number[] {
    const subs: number[] = []
    for (let slot = 0; slot < this.#keys.length; slot += 1) {
      if (this.main(slot) < revision) continue
      const stored = this.at(slot, revision)
      if (stored?.main === revision) subs.push(stored.sub)
    }
    return subs
  }

  /** Removes an older record from the history. */
  forget(slot: number, main: number): void {
    const history = defined(this.#history[slot], 'history of slot', slot)
    let i = 0
    while (i < history.length && history[i] !== main) i += cellsPerRevision
    assert(i < history.length, () => `slot ${slot} has no record of revision ${main} to forget`)
    history.splice(i, cellsPerRevision)
    if (history.length === 0) this.#history[slot] = undefined
  }

  /** Visits every record of every slot, in no particular order, by scanning the columns. */
  visitEvery(visit: (main: number, sub: number) => void): void {
    for (let slot = 0; slot < this.#keys.length; slot += 1) {
      const main = this.main(slot)
      if (main > 0) visit(main, this.#sub[slot] ?? 0)
    }
    for (const history of this.#history) {
      if (!history) continue
      for (let i = 0; i < history.length; i += cellsPerRevision) {
        const sub = history[i + 1] ?? 0
        visit(history[i] ?? 0, sub < 0 ? -1 - sub : sub)
      }
    }
  }
}

function versionAt(history: readonly number[], item: number): KeyVersion {
  const main = history[item * cellsPerRevision] ?? 0
  const sub = history[item * cellsPerRevision + 1] ?? 0
  return sub < 0 ? { main, sub: -1 - sub, isTombstone: true } : { main, sub, isTombstone: false }
}

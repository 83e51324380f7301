/**
 * Values by whole numbers that rise, most of which are done with soon: requests under way by their ids. Does
 * what a `Map` does, without making tables: a `Map` that takes and gives without end makes a new one every
 * few thousand changes, and each old one leads to the next. Once V8 has moved one of them out of its young
 * generation, all that were ever in later ones stay until the whole heap is marked.
 *
 *   slot = key mod slots; whoever is still there when another needs the slot moves to a Map, or, when half of
 *   the slots are taken, there are twice as many
 */
const slotsAtFirst = 16
const slotsMax = 4096

export class RecentMap<Value> {
  #keys = emptySlots(slotsAtFirst, -1)
  #values = emptySlots<Value | undefined>(slotsAtFirst, undefined)
  /** Those that stayed longer than a round of slots. */
  readonly #old = new Map<number, Value>()
  #size = 0

  get size(): number {
    return this.#size
  }

  /** The key, 0 or more, must be new. */
  add(key: number, value: Value): void {
    let slot = key % this.#keys.length
    while (this.#values[slot] !== undefined && this.#mayGrow) {
      this.#grow()
      slot = key % this.#keys.length
    }
    const before = this.#values[slot]
    if (before !== undefined) this.#old.set(this.#keys[slot] ?? -1, before)
    this.#keys[slot] = key
    this.#values[slot] = value
    this.#size += 1
  }

  get #mayGrow(): boolean {
    return this.#size * 2 >= this.#keys.length && this.#keys.length < slotsMax
  }

  /** Twice the slots: no two that are held meet in one of them that did not before. */
  #grow(): void {
    const [keys, values] = [this.#keys, this.#values]
    this.#keys = emptySlots(2 * keys.length, -1)
    this.#values = emptySlots<Value | undefined>(2 * keys.length, undefined)
    keys.forEach((key, i) => {
      if (values[i] === undefined) return
      const slot = key % this.#keys.length
      this.#keys[slot] = key
      this.#values[slot] = values[i]
    })
  }

  get(key: number): Value | undefined {
    const slot = key % this.#keys.length
    if (this.#keys[slot] === key) return this.#values[slot]
    return this.#old.size > 0 ? this.#old.get(key) : undefined
  }

  /** Whether it was there. */
  delete(key: number): boolean {
    const slot = key % this.#keys.length
    const isRecent = this.#keys[slot] === key && this.#values[slot] !== undefined
    if (isRecent) this.#values[slot] = undefined
    else if (!this.#old.delete(key)) return false
    this.#size -= 1
    return true
  }

  /** All, as they are now, in no order that means anything. */
  values(): Value[] {
    const recent = this.#values.filter((value) => value !== undefined)
    return [...this.#old.values(), ...recent]
  }
}

function emptySlots<Cell>(count: number, cell: Cell): Cell[] {
  return Array.from({ length: count }, () => cell)
}

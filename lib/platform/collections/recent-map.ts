/**
 * A map for increasing integer keys with mostly short-lived entries, such as requests in flight.
 *
 * A `Map` under constant churn allocates a new table every few thousand changes, and each old table points to
 * the next. Once V8 has promoted one table, the entries of all later ones survive until a full collection.
 * This class uses an array instead, indexed by key modulo length. On a collision the array doubles if it is
 * half full; otherwise the older entry moves to an overflow `Map`.
 */
const initialSlots = 16
const slotsMax = 4096

export class RecentMap<Value> {
  #keys = emptySlots(initialSlots, -1)
  #values = emptySlots<Value | undefined>(initialSlots, undefined)
  /** Entries displaced by a collision. */
  readonly #old = new Map<number, Value>()
  #size = 0

  get size(): number {
    return this.#size
  }

  /** The key must be new and non-negative. */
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

  /** Doubles the slots, which cannot cause new collisions. */
  #grow(): void {
    const keys = this.#keys
    const values = this.#values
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

  /** Returns whether the key existed. */
  delete(key: number): boolean {
    const slot = key % this.#keys.length
    const isRecent = this.#keys[slot] === key && this.#values[slot] !== undefined
    if (isRecent) this.#values[slot] = undefined
    else if (!this.#old.delete(key)) return false
    this.#size -= 1
    return true
  }

  /** A snapshot of the values, in no particular order. */
  values(): Value[] {
    const recent = this.#values.filter((value) => value !== undefined)
    return [...this.#old.values(), ...recent]
  }
}

function emptySlots<Cell>(count: number, cell: Cell): Cell[] {
  return Array.from({ length: count }, () => cell)
}

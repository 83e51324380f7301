/**
 * The path from a variable to a value, such as `self.items.@items.name`, by which the cost estimate finds the
 * value's schema.
 *
 * cel-go extends a path with Go's `append`, which reuses the spare capacity of a slice. Two children of one
 * path can therefore share their last segment, and the later one overwrites the earlier. In
 * `self.items.all(x, x.ports.all(p, p != x.name))`, Kubernetes takes the size of `x.name` for the number of
 * ports. That decides whether it accepts the rule, so this class behaves the same.
 */
export class ValuePath {
  static readonly none = new ValuePath([], 0)

  readonly #cells: string[]
  readonly #length: number

  private constructor(cells: string[], length: number) {
    this.#cells = cells
    this.#length = length
  }

  get segments(): readonly string[] {
    return this.#cells.slice(0, this.#length)
  }

  /** A slice's capacity doubles, so it has room unless its length is 0 or a power of two. */
  child(segment: string, isCopied = false): ValuePath {
    const isFull = this.#length === 0 || Number.isInteger(Math.log2(this.#length))
    const cells = isFull || isCopied ? [...this.segments] : this.#cells
    cells[this.#length] = segment
    return new ValuePath(cells, this.#length + 1)
  }
}

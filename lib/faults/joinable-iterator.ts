/**
 * An iterator with the `join` of fast-check 4's `Stream`. A user's fast-check 4 calls it on the shrinks of
 * Skedia's arbitraries, after `map` and `filter`, to shrink a `chain`.
 */
export class JoinableIterator<T> extends Iterator<T> {
  readonly #source: Iterator<T, undefined>

  constructor(source: Iterator<T, undefined>) {
    super()
    this.#source = source
  }

  next(): IteratorResult<T, undefined> {
    return this.#source.next()
  }

  override map<U>(convert: (value: T, index: number) => U): JoinableIterator<U> {
    return new JoinableIterator(super.map(convert))
  }

  override filter(isKept: (value: T, index: number) => unknown): JoinableIterator<T> {
    return new JoinableIterator(super.filter(isKept))
  }

  join(...others: readonly Iterable<T>[]): JoinableIterator<T> {
    return new JoinableIterator([this, ...others].values().flatMap((part) => part))
  }
}

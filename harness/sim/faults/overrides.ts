/** Settings that overlapping faults change. The newest active fault wins, in whatever order they end. */

export class Overrides {
  /** For each object and field, the setter of the original value followed by one per fault. */
  readonly #stacks = new WeakMap<object, Map<PropertyKey, (() => void)[]>>()

  /** Overrides a field until the returned function is called. */
  set<T extends object, K extends keyof T>(target: T, field: K, value: T[K]): () => void {
    const writerOf = (written: T[K]) => (): void => {
      target[field] = written
    }
    const fields = this.#stacks.get(target) ?? new Map<PropertyKey, (() => void)[]>()
    const stack = fields.get(field) ?? [writerOf(target[field])]
    this.#stacks.set(target, fields.set(field, stack))
    const write = writerOf(value)
    stack.push(write)
    write()
    return () => {
      stack.splice(stack.indexOf(write), 1)
      stack.at(-1)?.()
    }
  }
}

/**
 * Settings that several faults change at once. The newest one in force decides, whatever the order in which
 * they end.
 */

export class Overrides {
  /** By object and field: what writes the original value, then what writes each fault's. */
  readonly #stacks = new WeakMap<object, Map<PropertyKey, (() => void)[]>>()

  /** Sets a field until the result is called. */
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

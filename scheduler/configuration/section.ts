/** Reads typed fields from one object of a configuration file. Every error starts with the field's path. */
import type { FieldError } from '../../lib/api/meta/field-error.ts'
import { listAt, objectAt, fileTextAt } from '../../lib/api/meta/file-fields.ts'
import type { JsonObject } from '../../lib/api/meta/json.ts'
import { parseDuration } from '../../lib/api/meta/time.ts'

/** An absent, null or empty field reads as undefined. Each method throws an Error for an invalid value. */
export class Section<Field extends string> {
  readonly #fields: JsonObject
  readonly #path: string

  /** @throws Error when `value` has a field that is not allowed */
  constructor(value: unknown, path: string, allowed: readonly Field[]) {
    this.#fields = objectAt(value ?? {}, path, allowed)
    this.#path = path
  }

  pathOf(field: Field): string {
    return this.#path === '' ? field : `${this.#path}.${field}`
  }

  refuse(field: Field, problem: string): never {
    throw new Error(`${this.pathOf(field)}: ${problem}`)
  }

  value(field: Field): unknown {
    return this.#fields[field]
  }

  section<Inner extends string>(field: Field, allowed: readonly Inner[]): Section<Inner> {
    return new Section(this.value(field), this.pathOf(field), allowed)
  }

  sections<Inner extends string>(field: Field, allowed: readonly Inner[]): readonly Section<Inner>[] {
    return this.list(field, (item, path) => new Section(item, path, allowed))
  }

  list<T>(field: Field, read: (item: unknown, path: string) => T): readonly T[] {
    const path = this.pathOf(field)
    return listAt(this.value(field), path).map((item, index) => read(item, `${path}[${index}]`))
  }

  text(field: Field): string | undefined {
    return fileTextAt(this.value(field) ?? '', this.pathOf(field), true) || undefined
  }

  requiredText(field: Field): string {
    return this.text(field) ?? this.refuse(field, 'is required')
  }

  choice<T extends string>(field: Field, choices: readonly T[]): T | undefined {
    const text = this.text(field)
    if (text === undefined) return undefined
    const found = choices.find((choice) => choice === text)
    return found ?? this.refuse(field, `found "${text}", expected one of ${choices.join(', ')}`)
  }

  flag(field: Field): boolean | undefined {
    const value = this.value(field)
    return value === undefined || typeof value === 'boolean'
      ? value
      : this.refuse(field, 'must be true or false')
  }

  number(field: Field): number | undefined {
    const value = this.value(field)
    return value === undefined || typeof value === 'number' ? value : this.refuse(field, 'must be a number')
  }

  /** The bounds are inclusive. */
  integer(
    field: Field,
    { min = 0, max = 2 ** 31 - 1 }: { min?: number; max?: number } = {},
  ): number | undefined {
    const value = this.number(field)
    if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return value
    return this.refuse(field, `found ${value}, expected an integer from ${min} to ${max}`)
  }

  /** A duration of zero stands for the default, as in Go. */
  durationMs(field: Field): number | undefined {
    const text = this.text(field) ?? '0'
    const ms = parseDuration(text)
    if (ms === undefined || ms < 0)
      return this.refuse(field, `found "${text}", expected a duration such as 15s`)
    return ms === 0 ? undefined : ms
  }

  /** @throws Error if `names` has a duplicate */
  checkDistinct(field: Field, names: readonly string[]): void {
    const repeated = names.find((name, index) => names.indexOf(name) !== index)
    if (repeated !== undefined) this.refuse(field, `"${repeated}" is listed twice`)
  }
}

/** @throws Error with the first validation error */
export function checkValid([problem]: readonly FieldError[]): void {
  if (problem) throw new Error(`${problem.field}: ${problem.message}`)
}

/**
 * Validation helpers. Each takes a field path and returns errors with upstream's messages. `check…` functions
 * accept a missing value, and `require…` functions do not.
 */
import {
  duplicate,
  type FieldError,
  forbiddenField,
  invalidValue,
  notSupported,
  required,
  tooLong,
  tooMany,
} from './field-error.ts'
import { canonicalJson } from './json.ts'

export type FieldErrors = readonly FieldError[]
/** Returns error messages for a string, like the validators in `names.ts`. */
export type TextRule = (text: string) => readonly string[]

/** Flattens errors and drops falsy entries, so that a rule can be written `isWrong && invalidValue(…)`. */
export function collect(
  ...findings: readonly (FieldError | FieldErrors | false | undefined)[]
): FieldError[] {
  const problems: FieldError[] = []
  for (const finding of findings) {
    if (!finding) continue
    if ('field' in finding) problems.push(finding)
    else for (const problem of finding) problems.push(problem)
  }
  return problems
}

export function checkText(field: string, text: string | undefined, rule: TextRule): FieldErrors {
  return text === undefined ? [] : rule(text).map((problem) => invalidValue(field, text, problem))
}

export function requireText(field: string, text: string | undefined, rule?: TextRule): FieldErrors {
  if (!text) return [required(field)]
  return rule ? checkText(field, text, rule) : []
}

export function checkLength(field: string, text: string | undefined, bytesMax: number): FieldErrors {
  return text !== undefined && Buffer.byteLength(text) > bytesMax ? [tooLong(field, bytesMax)] : []
}

export function checkEnum(
  field: string,
  text: string | undefined,
  supported: readonly string[],
): FieldErrors {
  return text === undefined || supported.includes(text) ? [] : [notSupported(field, text, supported)]
}

export function requireEnum(
  field: string,
  text: string | undefined,
  supported: readonly string[],
): FieldErrors {
  return text ? checkEnum(field, text, supported) : [required(field)]
}

/** Both bounds are inclusive. */
export function checkBounds(
  field: string,
  value: number | undefined,
  min: number,
  max = Infinity,
): FieldErrors {
  if (value === undefined || (value >= min && value <= max)) return []
  return [
    invalidValue(
      field,
      value,
      max === Infinity
        ? `must be greater than or equal to ${min}`
        : `must be between ${min} and ${max}, inclusive`,
    ),
  ]
}

export function checkPort(field: string, port: number | undefined): FieldErrors {
  return checkBounds(field, port, 1, 65_535)
}

/** Validates each item. `at` is `field[index]`. */
export function checkEach<T>(
  field: string,
  items: readonly T[] | undefined,
  check: (at: string, item: T) => FieldErrors,
): FieldErrors {
  return items?.flatMap((item, index) => check(`${field}[${index}]`, item)) ?? []
}

export function checkCount(field: string, items: readonly unknown[] | undefined, max: number): FieldErrors {
  return items !== undefined && items.length > max ? [tooMany(field, items.length, max)] : []
}

/** Reports duplicates, comparing whole items or the field `key`. Items without that field are skipped. */
export function checkUnique<T>(
  field: string,
  items: readonly T[] | undefined,
  key?: keyof T & string,
): FieldErrors {
  if (items === undefined || items.length < 2) return []
  const seen = new Set<string>()
  return checkEach(field, items, (at, item) => {
    const value = key === undefined ? item : item[key]
    if (value === undefined) return []
    const text = canonicalJson(value)
    if (seen.has(text)) return [duplicate(key === undefined ? at : `${at}.${key}`, value)]
    seen.add(text)
    return []
  })
}

/** Reports a Forbidden error for each of the named fields that is set. */
export function forbidFields<T>(
  at: string,
  object: T | undefined,
  names: readonly (keyof T & string)[],
  why: string,
): FieldErrors {
  return names
    .filter((name) => object?.[name] !== undefined)
    .map((name) => forbiddenField(`${at}.${name}`, why))
}

/**
 * Checks the values of a configuration file. `at` is the path of the field, with which every error starts.
 */
import { fieldOf, isArray, isObject, type JsonObject } from './json.ts'
import { parseDuration } from './time.ts'

/** The fields that are allowed there. @throws Error for any other */
export function objectAt(value: unknown, at: string, allowed: readonly string[]): JsonObject {
  if (!isObject(value)) throw new Error(`${at || 'the file'}: must be an object`)
  const unknown = Object.keys(value).find((field) => !allowed.includes(field))
  if (unknown !== undefined) throw new Error(`${at === '' ? '' : `${at}.`}${unknown}: unknown field`)
  return Object.fromEntries(allowed.map((field) => [field, fieldOf(value, field) ?? undefined]))
}

/** Absent: empty. */
export function listAt(value: unknown, at: string): readonly unknown[] {
  if (value === undefined) return []
  if (!isArray(value)) throw new Error(`${at}: must be a list`)
  return value
}

export function textAt(value: unknown, at: string, mayBeEmpty = false): string {
  if (typeof value === 'string' && (mayBeEmpty || value !== '')) return value
  throw new Error(`${at}: must be a text`)
}

/** Milliseconds, more than none. */
export function durationAt(value: unknown, at: string): number {
  const ms = typeof value === 'string' ? parseDuration(value) : undefined
  if (ms === undefined || ms <= 0) throw new Error(`${at}: must be a duration like 3s`)
  return ms
}

/** Type checks for values in configuration files. Every error starts with the field path `at`. */
import { fieldOf, isArray, isObject, type JsonObject } from './json.ts'
import { parseDuration } from './time.ts'

/** @throws Error unless the value is an object with only `allowed` fields */
export function objectAt(value: unknown, at: string, allowed: readonly string[]): JsonObject {
  if (!isObject(value)) throw new Error(`${at || 'the file'}: must be an object`)
  const unknown = Object.keys(value).find((field) => !allowed.includes(field))
  if (unknown !== undefined) throw new Error(`${at === '' ? '' : `${at}.`}${unknown}: unknown field`)
  return Object.fromEntries(allowed.map((field) => [field, fieldOf(value, field) ?? undefined]))
}

/** A missing value counts as an empty list. */
export function listAt(value: unknown, at: string): readonly unknown[] {
  if (value === undefined) return []
  if (!isArray(value)) throw new Error(`${at}: must be a list`)
  return value
}

export function fileTextAt(value: unknown, at: string, mayBeEmpty = false): string {
  if (typeof value === 'string' && (mayBeEmpty || value !== '')) return value
  throw new Error(`${at}: must be a string`)
}

/** Parses a positive duration into milliseconds. */
export function durationAt(value: unknown, at: string): number {
  const ms = typeof value === 'string' ? parseDuration(value) : undefined
  if (ms === undefined || ms <= 0) throw new Error(`${at}: must be a duration like 3s`)
  return ms
}

/** Validators for decoded msgpack values. Each throws `invalid-argument` with the field's name. */
import { describeDecoded } from '../lib/platform/encoding/msgpack.ts'
import { StoreRefusal } from './errors.ts'

function refuse(what: string, wanted: string, value: unknown): never {
  throw new StoreRefusal('invalid-argument', `${what} must be ${wanted}, found ${describeDecoded(value)}`)
}

export function parseList(value: unknown, what: string): readonly unknown[] {
  return Array.isArray(value) ? value : refuse(what, 'a list', value)
}

export function parseBytes(value: unknown, what: string): Uint8Array {
  return value instanceof Uint8Array ? value : refuse(what, 'bytes', value)
}

export function parseOptionalBytes(value: unknown, what: string): Uint8Array | undefined {
  return value === null || value === undefined ? undefined : parseBytes(value, what)
}

/** An integer in [0, 2^53). */
export function parseCount(value: unknown, what: string): number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
    ? value
    : refuse(what, 'a non-negative integer', value)
}

/** A finite, non-negative number. */
export function parseMs(value: unknown, what: string): number {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0
    ? value
    : refuse(what, 'a duration', value)
}

export function parseText(value: unknown, what: string): string {
  return typeof value === 'string' ? value : refuse(what, 'a text', value)
}

export function parseOptionalText(value: unknown, what: string): string | undefined {
  return value === null || value === undefined ? undefined : parseText(value, what)
}

/** A lease id: 16 lower-case hex digits, not all zero. */
export function parseLeaseId(value: unknown, what: string): string {
  const text = parseText(value, what)
  return isLeaseId(text) ? text : refuse(what, '16 lower-case hex digits, not all zero', value)
}

export function isLeaseId(text: string): boolean {
  return /^[0-9a-f]{16}$/.test(text) && text !== '0000000000000000'
}

export function parseFlag(value: unknown): boolean {
  return value === true || value === 1
}

/** An integer in (-2^53, 2^53). */
export function parseInteger(value: unknown, what: string): number {
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : refuse(what, 'an integer', value)
}

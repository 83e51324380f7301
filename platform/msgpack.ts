/**
 * Msgpack as all frames, commands and stored states use it: plain values, each written out. The references
 * that msgpackr also reads are refused, for a few hundred bytes of them can stand for gigabytes.
 */
import { Packr } from 'msgpackr'

export function createPackr(): Packr {
  return new Packr({ useRecords: false, structuredClone: false })
}

/**
 * A decoded value for a message. Of anything but short texts, numbers and flags it tells only the kind: what
 * came from outside may have a `toString` of its own, or no end.
 */
export function showValue(value: unknown): string {
  if (typeof value === 'string') return value.slice(0, 50)
  if (typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean') return `${value}`
  if (value === null) return 'null'
  return Array.isArray(value) ? 'a list' : typeof value
}

/**
 * The msgpack settings for frames, commands and stored state. msgpackr's references are rejected, because a
 * few hundred bytes of them can expand to gigabytes.
 */
import { Packr } from 'msgpackr'

export function createPackr(): Packr {
  return new Packr({ useRecords: false, structuredClone: false })
}

/**
 * Describes a decoded value for an error message. Anything but a short string, number or boolean is shown
 * only by type, because untrusted input may be huge or override `toString`.
 */
export function describeDecoded(value: unknown): string {
  if (typeof value === 'string') return value.slice(0, 50)
  if (typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean') return `${value}`
  if (value === null) return 'null'
  return Array.isArray(value) ? 'a list' : typeof value
}

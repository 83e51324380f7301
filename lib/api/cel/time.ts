/**
 * CEL timestamps and durations, with nanosecond precision.
 *
 * Source: RFC 3339; Go's time.ParseDuration and Duration.String.
 */
import { parseDurationNanos } from '../../platform/encoding/duration.ts'
import { isValidTime } from '../meta/time.ts'

const nanosPerMs = 1_000_000n
const nanosPerSecond = 1_000_000_000n

export class Duration {
  readonly nanos: bigint
  constructor(nanos: bigint) {
    this.nanos = nanos
  }
}

/** Nanoseconds since the Unix epoch. */
export class Timestamp {
  readonly nanos: bigint
  constructor(nanos: bigint) {
    this.nanos = nanos
  }
}

/** Parses a duration such as `1h30m`, `-1.5s` or `0`. Returns undefined if it is invalid. */
export function parseDuration(text: string): Duration | undefined {
  const nanos = parseDurationNanos(text)
  return nanos === undefined ? undefined : new Duration(nanos)
}

const spelledUnits: readonly (readonly [RegExp, bigint])[] = [
  [/^(ns$|nano)/i, 1n],
  [/^([uµ]s$|micro)/i, 1000n],
  [/^(ms$|milli)/i, nanosPerMs],
  [/^(s$|sec)/i, nanosPerSecond],
  [/^(m$|min)/i, 60n * nanosPerSecond],
  [/^(hr?$|hour)/i, 3_600n * nanosPerSecond],
  [/^(d$|day)/i, 86_400n * nanosPerSecond],
  [/^(wk?$|week)/i, 604_800n * nanosPerSecond],
]

/** Parses a field with `format: duration`, which also allows `2d` and `1 week 3 hours`. */
export function parseSchemaDuration(text: string): Duration | undefined {
  const plain = parseDuration(text)
  if (plain) return plain
  const parts = [...text.matchAll(/(?<!\d)(\d{1,18})\s*([a-zµ]+)/gi)].flatMap(([, count = '', unit = '']) =>
    spelledUnits.filter(([name]) => name.test(unit)).map(([, nanos]) => BigInt(count) * nanos),
  )
  return parts.length === 0 ? undefined : new Duration(parts.reduce((sum, nanos) => sum + nanos))
}

const timestampShape = /^(\d{4}-\d{2}-\d{2})[Tt](\d{2}:\d{2}:\d{2})(?:\.(\d{1,9})\d*)?([Zz]|[+-]\d{2}:\d{2})$/

/** Parses an RFC 3339 timestamp. Returns undefined if it is invalid. */
export function parseTimestamp(text: string): Timestamp | undefined {
  const match =
    timestampShape.exec(text) ?? (/^\d{4}-\d{2}-\d{2}$/.test(text) ? ['', text, '00:00:00', '', 'Z'] : null)
  if (match === null) return undefined
  const [, date = '', time = '', fraction = '', zone = ''] = match
  const ms = Date.parse(`${date}T${time}${zone.toUpperCase()}`)
  if (Number.isNaN(ms) || !isValidTime(`${date}T${time}Z`)) return undefined
  return new Timestamp(BigInt(ms) * nanosPerMs + BigInt(fraction.padEnd(9, '0')))
}

function fractionText(nanos: bigint, digits: number): string {
  const text = nanos.toString().padStart(digits, '0').replace(/0+$/, '')
  return text === '' ? '' : `.${text}`
}

/** Formats as RFC 3339 in UTC, with only the fractional digits needed. */
export function formatTimestamp(value: Timestamp): string {
  const second = value.nanos / nanosPerSecond - (value.nanos % nanosPerSecond < 0n ? 1n : 0n)
  const rest = value.nanos - second * nanosPerSecond
  const date = new Date(Number(second) * 1000)
  return `${date.toISOString().slice(0, 19)}${fractionText(rest, 9)}Z`
}

/** Formats in seconds (`5400s`), like CEL's `string(duration)`. */
export function formatDuration(value: Duration): string {
  const magnitude = value.nanos < 0n ? -value.nanos : value.nanos
  const sign = value.nanos < 0n ? '-' : ''
  return `${sign}${magnitude / nanosPerSecond}${fractionText(magnitude % nanosPerSecond, 9)}s`
}

export type TimePart =
  | 'year'
  | 'month'
  | 'day'
  | 'weekday'
  | 'dayOfYear'
  | 'hour'
  | 'minute'
  | 'second'
  | 'ms'

/** Shifts a time into a zone, given as `+05:30` or an IANA name. Returns undefined for an unknown zone. */
function inZone(ms: number, zone: string): Date | undefined {
  const offset = /^([+-]?)(\d{2}):(\d{2})$/.exec(zone)
  if (offset !== null) {
    const minutes = Number(offset[2]) * 60 + Number(offset[3])
    return new Date(ms + (offset[1] === '-' ? -minutes : minutes) * 60_000)
  }
  try {
    const format = new Intl.DateTimeFormat('sv-SE', {
      timeZone: zone,
      dateStyle: 'short',
      timeStyle: 'medium',
    })
    return new Date(`${format.format(new Date(ms)).replace(' ', 'T')}Z`)
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

/**
 * Returns one component of a timestamp, or undefined for an unknown zone. Days and months are zero-based,
 * except for `day`.
 */
export function timePart(value: Timestamp, part: TimePart, zone = 'UTC'): number | undefined {
  const ms = Number(value.nanos / nanosPerMs)
  const date = zone === 'UTC' || zone === '' ? new Date(ms) : inZone(ms, zone)
  if (date === undefined) return undefined
  switch (part) {
    case 'year':
      return date.getUTCFullYear()
    case 'month':
      return date.getUTCMonth()
    case 'day':
      return date.getUTCDate()
    case 'weekday':
      return date.getUTCDay()
    case 'dayOfYear':
      return Math.floor((date.getTime() - Date.UTC(date.getUTCFullYear(), 0, 1)) / 86_400_000)
    case 'hour':
      return date.getUTCHours()
    case 'minute':
      return date.getUTCMinutes()
    case 'second':
      return date.getUTCSeconds()
    case 'ms':
      return Number((value.nanos / nanosPerMs) % 1000n)
  }
}

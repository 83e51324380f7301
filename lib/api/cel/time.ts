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
  /** The zone in which it was written, and is printed. */
  readonly offsetMinutes: number
  constructor(nanos: bigint, offsetMinutes = 0) {
    this.nanos = nanos
    this.offsetMinutes = offsetMinutes
  }

  /** Whole seconds since the epoch, rounded down. */
  get seconds(): bigint {
    return this.nanos / nanosPerSecond - (this.nanos % nanosPerSecond < 0n ? 1n : 0n)
  }
}

/** Parses a duration such as `1h30m`, `-1.5s` or `0`. Returns undefined if it is invalid. */
export function parseCelDuration(text: string): Duration | undefined {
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
  const plain = parseCelDuration(text)
  if (plain) return plain
  const parts = [...text.matchAll(/(?<!\d)(\d{1,18})\s*([a-zµ]+)/gi)].flatMap(([, count = '', unit = '']) =>
    spelledUnits.filter(([name]) => name.test(unit)).map(([, nanos]) => BigInt(count) * nanos),
  )
  return parts.length === 0 ? undefined : new Duration(parts.reduce((sum, nanos) => sum + nanos))
}

const timestampShape =
  /^(\d{4}-\d\d-\d\d)T(\d\d?:\d\d:\d\d)(?:[.,](\d{1,9})\d*)?(?:Z|([+-])([01]\d|2[0-4]):([0-5]\d|60))$/

/** Parses an RFC 3339 timestamp as Go does. Returns undefined if it is invalid. */
export function parseTimestamp(text: string): Timestamp | undefined {
  const [, date, time = '', fraction = '', sign, hours = 0, minutes = 0] = timestampShape.exec(text) ?? []
  const local = `${date}T${time.padStart(8, '0')}Z`
  if (date === undefined || !isValidTime(local)) return undefined
  const offsetMinutes = (sign === '-' ? -1 : 1) * (60 * Number(hours) + Number(minutes))
  const ms = Date.parse(local) - offsetMinutes * 60_000
  return new Timestamp(BigInt(ms) * nanosPerMs + BigInt(fraction.padEnd(9, '0')), offsetMinutes)
}

/** Parses a field with `format: date` or `format: date-time`. */
export function parseSchemaTimestamp(text: string): Timestamp | undefined {
  return parseTimestamp(/t/i.test(text) ? text.toUpperCase() : `${text}T00:00:00Z`)
}

function fractionText(nanos: bigint, digits: number): string {
  const text = nanos.toString().padStart(digits, '0').replace(/0+$/, '')
  return text === '' ? '' : `.${text}`
}

/** Formats as RFC 3339, with only the fractional digits needed. */
export function formatTimestamp({ nanos, seconds, offsetMinutes }: Timestamp): string {
  const local = new Date((Number(seconds) + 60 * offsetMinutes) * 1000).toISOString()
  const offset = [Math.abs(offsetMinutes) / 60, Math.abs(offsetMinutes) % 60].map((part) =>
    String(Math.floor(part)).padStart(2, '0'),
  )
  const zone = offsetMinutes === 0 ? 'Z' : `${offsetMinutes < 0 ? '-' : '+'}${offset.join(':')}`
  return `${local.slice(0, -5).replace(/^\+0/, '')}${fractionText(nanos - seconds * nanosPerSecond, 9)}${zone}`
}

/** Formats in seconds (`5400s`), like CEL's `string(duration)`, which has the precision of a double. */
export function formatDuration({ nanos }: Duration): string {
  const seconds = Number(nanos / nanosPerSecond) + Number(nanos % nanosPerSecond) / 1e9
  return `${seconds !== 0 && Math.abs(seconds) < 1e-6 ? seconds.toFixed(9).replace(/0+$/, '') : seconds}s`
}

export type TimePart =
  'year' | 'month' | 'day' | 'weekday' | 'dayOfYear' | 'hour' | 'minute' | 'second' | 'ms'

/** The offset of a zone, given as `+05:30` or an IANA name. Returns undefined for an unknown zone. */
function zoneOffsetMs(ms: number, zone: string): number | undefined {
  if (zone === 'UTC' || zone === '') return 0
  const [, sign, hours, minutes = 0, seconds = 0] =
    /^([+-]?)(\d{1,6}):(\d{1,6})$/.exec(zone) ??
    /^GMT([+-])(\d\d):(\d\d)(?::(\d\d))?$/.exec(namedOffset(ms, zone)) ??
    []
  if (hours === undefined) return undefined
  return (sign === '-' ? -1000 : 1000) * (3600 * Number(hours) + 60 * Number(minutes) + Number(seconds))
}

/** `GMT+05:30`, or '' for an unknown zone. Names are case-sensitive in Go, but not in JavaScript. */
function namedOffset(ms: number, zone: string): string {
  if (!/^[A-Z]/.test(zone)) return ''
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone: zone, timeZoneName: 'longOffset' })
    const name = format.formatToParts(ms).find(({ type }) => type === 'timeZoneName')?.value ?? ''
    return name === 'GMT' ? 'GMT+00:00' : name
  } catch (error) {
    if (error instanceof RangeError) return ''
    throw error
  }
}

/**
 * Returns one component of a timestamp, or undefined for an unknown zone. Days and months are zero-based,
 * except for `day`.
 */
export function timePart(value: Timestamp, part: TimePart, zone = 'UTC'): number | undefined {
  const ms = Number(value.seconds) * 1000
  const offsetMs = zoneOffsetMs(ms, zone)
  if (offsetMs === undefined) return undefined
  const date = new Date(ms + offsetMs)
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
      return Math.round((date.getTime() - new Date(date).setUTCMonth(0, 1)) / 86_400_000)
    case 'hour':
      return date.getUTCHours()
    case 'minute':
      return date.getUTCMinutes()
    case 'second':
      return date.getUTCSeconds()
    case 'ms':
      return Number((value.nanos - value.seconds * nanosPerSecond) / nanosPerMs)
  }
}

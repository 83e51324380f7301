/**
 * Parses CronJob schedules: five fields, macros such as `@hourly`, and `@every 5m`.
 *
 * The functions are pure. The caller supplies the current time and the time zone's offsets.
 *
 * Source: github.com/robfig/cron/v3 (ParseStandard).
 */

import { isDefined } from '../../platform/narrowing.ts'
import { parseDuration } from '../meta/time.ts'

/** Thrown for an invalid schedule. */
export class CronError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'CronError'
  }
}

export type CronSchedule =
  | { readonly kind: 'every'; readonly periodMs: number }
  | {
      readonly kind: 'fields'
      readonly minutes: ReadonlySet<number>
      readonly hours: ReadonlySet<number>
      readonly days: ReadonlySet<number>
      readonly months: ReadonlySet<number>
      readonly weekdays: ReadonlySet<number>
      /** If one day field is `*` or `?`, only the other day field applies. */
      readonly anyDay: boolean
      readonly anyWeekday: boolean
    }

interface FieldRange {
  readonly name: string
  readonly min: number
  readonly max: number
  readonly words?: readonly string[]
}

const monthWords = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']
const weekdayWords = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat']
const minuteRange: FieldRange = { name: 'minute', min: 0, max: 59 }
const hourRange: FieldRange = { name: 'hour', min: 0, max: 23 }
const dayRange: FieldRange = { name: 'day', min: 1, max: 31 }
const monthRange: FieldRange = { name: 'month', min: 1, max: 12, words: monthWords }
const weekdayRange: FieldRange = { name: 'weekday', min: 0, max: 6, words: weekdayWords }

const shortcuts: Readonly<Record<string, string>> = {
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
  '@monthly': '0 0 1 * *',
  '@weekly': '0 0 * * 0',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@hourly': '0 * * * *',
}

function parseNumber(text: string, range: FieldRange): number {
  const word = range.words?.indexOf(text.toLowerCase()) ?? -1
  if (word >= 0) return word + range.min
  if (!/^\d+$/.test(text)) throw new CronError(`failed to parse ${range.name} from ${JSON.stringify(text)}`)
  return Number(text)
}

function parsePart(part: string, range: FieldRange): number[] {
  const [span = '', stepText, extra] = part.split('/')
  if (extra !== undefined) throw new CronError(`too many slashes: ${part}`)
  const [low = '', high] = span.split('-')
  const isStar = low === '*' || low === '?'
  const start = isStar ? range.min : parseNumber(low, range)
  const single = stepText === undefined && !isStar ? start : range.max
  const end = high === undefined ? single : parseNumber(high, range)
  const step = stepText === undefined ? 1 : parseNumber(stepText, { name: 'step', min: 1, max: range.max })
  if (step === 0) throw new CronError(`step of range should be a positive number: ${part}`)
  if (start < range.min || end > range.max)
    throw new CronError(`${range.name} is out of range (${range.min}-${range.max}): ${part}`)
  if (start > end) throw new CronError(`beginning of range (${start}) beyond end of range (${end}): ${part}`)
  const values: number[] = []
  for (let value = start; value <= end; value += step) values.push(value)
  return values
}

function parseField(text: string, range: FieldRange): ReadonlySet<number> {
  return new Set(text.split(',').flatMap((part) => parsePart(part, range)))
}

/** Parses `1h30m`, `1.5h` or `90s`. The result is truncated to seconds, with a minimum of one. */
function parseEvery(text: string): CronSchedule {
  const ms = parseDuration(text)
  if (ms === undefined) throw new CronError(`failed to parse duration @every ${text}`)
  return { kind: 'every', periodMs: Math.max(1000, Math.floor(ms / 1000) * 1000) }
}

/** Whether a field contains a wildcard (`*` or `?`) without a step. */
function isAny(field: string): boolean {
  return field.split(',').some((part) => /^[*?](-|\/0*1$|$)/.test(part))
}

/** @throws CronError */
export function parseCron(text: string): CronSchedule {
  const trimmed = text.trim()
  if (trimmed.startsWith('@every ')) return parseEvery(trimmed.slice('@every '.length))
  const spelled = trimmed.startsWith('@') ? shortcuts[trimmed] : trimmed
  if (spelled === undefined) throw new CronError(`unrecognized descriptor: ${trimmed}`)
  const fields = spelled.split(/\s+/)
  if (fields.length !== 5)
    throw new CronError(`expected exactly 5 fields, found ${fields.length}: [${fields.join(' ')}]`)
  const [minute = '', hour = '', day = '', month = '', weekday = ''] = fields
  return {
    kind: 'fields',
    minutes: parseField(minute, minuteRange),
    hours: parseField(hour, hourRange),
    days: parseField(day, dayRange),
    months: parseField(month, monthRange),
    weekdays: parseField(weekday, weekdayRange),
    anyDay: isAny(day),
    anyWeekday: isAny(weekday),
  }
}

const yearsMax = 5
const dayMs = 86_400_000

/** Returns a time zone's UTC offset at an instant, in milliseconds. */
export type OffsetAt = (ms: number) => number

/**
 * Returns the first instant after `afterMs` whose local time matches the schedule, or undefined if there is
 * none within five years. As upstream, a time skipped by a DST transition never matches, and a repeated time
 * matches twice.
 */
export function nextCronTime(
  schedule: CronSchedule,
  afterMs: number,
  offsetAt: OffsetAt = () => 0,
): number | undefined {
  if (schedule.kind === 'every') return Math.floor(afterMs / 1000) * 1000 + schedule.periodMs
  const firstDay = Math.floor((afterMs + offsetAt(afterMs)) / dayMs)
  for (let day = firstDay; day <= firstDay + yearsMax * 366; day += 1) {
    if (!isScheduledDay(schedule, day)) continue
    const startMs = day * dayMs
    // A day with a DST transition has two UTC offsets.
    const offsets = new Set([startMs - dayMs, startMs + 2 * dayMs].map(offsetAt))
    const times = [...offsets]
      .map((offsetMs) => {
        const first = firstTimeOf(schedule, { startMs, offsetMs, afterMs, offsetAt })
        return first === undefined ? undefined : first
      })
      .filter(isDefined)
    if (times.length > 0) return Math.min(...times)
  }
  return undefined
}

type Fields = Extract<CronSchedule, { kind: 'fields' }>

/** `day` counts calendar days since 1970-01-01. */
function isScheduledDay({ months, days, weekdays, anyDay, anyWeekday }: Fields, day: number): boolean {
  // Constructing a Date from a number does not read the clock.
  const date = new Date(day * dayMs)
  if (!months.has(date.getUTCMonth() + 1)) return false
  const isDay = days.has(date.getUTCDate())
  const isWeekday = weekdays.has(date.getUTCDay())
  return anyDay || anyWeekday ? isDay && isWeekday : isDay || isWeekday
}

/** The first scheduled time of a day at which the UTC offset is `offsetMs`. */
function firstTimeOf(
  { hours, minutes }: Fields,
  day: {
    readonly startMs: number
    readonly offsetMs: number
    readonly afterMs: number
    readonly offsetAt: OffsetAt
  },
): number | undefined {
  for (const hour of ascending(hours)) {
    for (const minute of ascending(minutes)) {
      const ms = day.startMs + hour * 3_600_000 + minute * 60_000 - day.offsetMs
      if (ms > day.afterMs && day.offsetAt(ms) === day.offsetMs) return ms
    }
  }
  return undefined
}

function ascending(numbers: ReadonlySet<number>): readonly number[] {
  return [...numbers].sort((a, b) => a - b)
}

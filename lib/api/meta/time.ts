/**
 * Parses and formats API timestamps (RFC 3339 in UTC) and ages for table output.
 *
 * Times are Unix milliseconds. The caller supplies the current time.
 *
 * Source: k8s.io/apimachinery pkg/apis/meta/v1/time.go, pkg/util/duration.
 */

const pattern = /^\d{4}-\d\d-\d\d[Tt]\d\d:\d\d:\d\d(?:\.\d+)?(?:[Zz]|[+-]\d\d:\d\d)$/

/** Parses RFC 3339, truncating to milliseconds. Returns undefined for invalid input. */
export function parseApiTime(text: string | undefined): number | undefined {
  if (text === undefined || !pattern.test(text)) return undefined
  const ms = Date.parse(text.includes('.') ? text.replace(/(\.\d{3})\d+/, '$1') : text)
  return Number.isNaN(ms) ? undefined : ms
}

/** True for an RFC 3339 time that Go accepts. `parseApiTime` also reads February 30 and 24:00. */
export function isValidTime(text: string): boolean {
  if (parseApiTime(text) === undefined || text[10] === 't' || text.endsWith('z') || text.startsWith('24', 11))
    return false
  const date = text.slice(0, 10)
  return Number(date.slice(8)) <= 28 || isoText(Date.parse(date)).startsWith(date)
}

function isoText(ms: number): string {
  // Constructing a Date from a number does not read the clock.
  return new Date(ms).toISOString()
}

/** `2026-11-21T06:05:10Z`. */
export function formatApiTime(ms: number): string {
  return `${isoText(ms).slice(0, 19)}Z`
}

export { parseDuration } from '../../platform/encoding/duration.ts'

const minuteMs = 60_000
const hourMs = 3_600_000
const dayMs = 86_400_000

function twoUnits(ms: number, big: [number, string], small: [number, string]): string {
  const [bigMs, bigName] = big
  const [smallMs, smallName] = small
  const rest = Math.floor((ms % bigMs) / smallMs)
  return `${Math.floor(ms / bigMs)}${bigName}${rest === 0 ? '' : `${rest}${smallName}`}`
}

/** A duration in at most three significant figures: `45s`, `3m20s`, `15m`, `2d3h`, `1y20d`. */
export function humanDuration(ms: number): string {
  if (ms < -1000) return '<invalid>'
  if (ms < 0) return '0s'
  if (ms < 2 * minuteMs) return `${Math.floor(ms / 1000)}s`
  if (ms < 10 * minuteMs) return twoUnits(ms, [minuteMs, 'm'], [1000, 's'])
  if (ms < 3 * hourMs) return `${Math.floor(ms / minuteMs)}m`
  if (ms < 8 * hourMs) return twoUnits(ms, [hourMs, 'h'], [minuteMs, 'm'])
  if (ms < 2 * dayMs) return `${Math.floor(ms / hourMs)}h`
  if (ms < 8 * dayMs) return twoUnits(ms, [dayMs, 'd'], [hourMs, 'h'])
  if (ms < 2 * 365 * dayMs) return `${Math.floor(ms / dayMs)}d`
  if (ms < 8 * 365 * dayMs) return twoUnits(ms, [365 * dayMs, 'y'], [dayMs, 'd'])
  return `${Math.floor(ms / (365 * dayMs))}y`
}

/** Formats the time elapsed since a timestamp, or `<unknown>`. */
export function age(since: string | undefined, nowMs: number): string {
  const ms = parseApiTime(since)
  return ms === undefined ? '<unknown>' : humanDuration(nowMs - ms)
}

/** Clocks of different machines may disagree by this much. */
const clockSkewMs = 60_000

/**
 * The time until `durationMs` has passed since a timestamp. A timestamp from the future shows that the clock
 * has been set back, perhaps by years, and the wait then counts as over.
 */
export function remainingWaitMs(sinceMs: number, durationMs: number, nowMs: number): number {
  return sinceMs > nowMs + clockSkewMs ? 0 : sinceMs + durationMs - nowMs
}

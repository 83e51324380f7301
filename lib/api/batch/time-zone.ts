/**
 * Looks up IANA time zones in the runtime's ICU data.
 *
 * Source: https://www.iana.org/time-zones; Go's time.LoadLocation.
 */
import type { OffsetAt } from './cron-schedule.ts'

/** Returns undefined for an unknown zone. */
export function findTimeZone(name: string): OffsetAt | undefined {
  // Intl also accepts offsets such as `+01:00`, which are not zone names.
  if (!/^[A-Za-z]/.test(name)) return undefined
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' })
    return (ms) => parseOffset(format.formatToParts(ms).find(({ type }) => type === 'timeZoneName')?.value)
  } catch {
    return undefined
  }
}

/** `GMT`, `GMT-05:00`, `GMT+05:30`. */
function parseOffset(text: string | undefined): number {
  const [, sign, hours = '0', minutes = '0', seconds = '0'] =
    /^GMT(?:([+-])(\d+):(\d+)(?::(\d+))?)?$/.exec(text ?? '') ?? []
  const ms = (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) * 1000
  return sign === '-' ? -ms : ms
}

/** The only three-letter names in the IANA database. ICU adds others, such as PST. */
const abbreviations = new Set('CET EET EST GMT HST MET MST PRC ROC ROK UCT UTC WET'.split(' '))

/** True for a name that Go can load. Stricter than `findTimeZone`, which ignores case. */
export function isIanaName(name: string): boolean {
  if (!findTimeZone(name) || name.startsWith('SystemV/')) return false
  if (name.length === 3) return abbreviations.has(name)
  const { timeZone } = new Intl.DateTimeFormat('en-US', { timeZone: name }).resolvedOptions()
  if (timeZone.toLowerCase() === name.toLowerCase()) return timeZone === name
  // ICU does not reveal how an alias is spelled, but all aliases are capitalized words or short acronyms.
  return !/(^|[/_])[a-z]|[A-Z]{5}/.test(name.replace('_of_', '_').replace('_es_', '_'))
}

/** Formats times, numbers and lists, in Node and in the browser. */

export type Tone = 'good' | 'warn' | 'bad' | 'plain'

/** `0.4 ms`, `72 ms`, `1.2 s`, `5 min`. */
export function describeDuration(ms: number): string {
  if (ms >= 7_200_000) return `${Math.round(ms / 3_600_000)} h`
  if (ms >= 180_000) return `${Math.round(ms / 60_000)} min`
  if (ms >= 999.5) return `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`
  return `${ms.toFixed(ms < 10 ? 1 : 0)} ms`
}

/** `1 write`, `2,000 pods`. */
export function counted(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}

/** `14:03:59` in the viewer's time zone. */
export function timeOfDay(atMs: number): string {
  return new Date(atMs).toTimeString().slice(0, 8)
}

/** No run lasts this long, so a later time is a Unix time. */
const unixMsMin = 1e12

/** `14:03:59.120` or `1.120 s`, with `digits` decimal places. */
export function moment(atMs: number, digits: number = 4): string {
  const seconds = (atMs / 1000).toFixed(digits)
  return atMs < unixMsMin ? `${seconds} s` : timeOfDay(Number(seconds) * 1000) + seconds.replace(/^\d+/, '')
}

/** `m1, m2 and m3`, without repetitions. */
export function listed(names: readonly string[]): string {
  const all = [...new Set(names)].sort(byNaturalOrder)
  return all.length < 2 ? (all[0] ?? 'nobody') : `${all.slice(0, -1).join(', ')} and ${all.at(-1)}`
}

/** Puts m2 before m10. */
export function byNaturalOrder(one: string, other: string): number {
  const padded = (name: string): string => name.replace(/\d+/g, (digits) => digits.padStart(9, '0'))
  return one === other ? 0 : padded(one) < padded(other) ? -1 : 1
}

/** Texts that differ only in their numbers, times and ids have the same pattern. */
export function patternOf(text: string): string {
  return text.replace(/\w+/g, (word) => (/\d/.test(word) ? '#' : word))
}

export function clipped(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text
}

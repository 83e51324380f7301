/** Go's duration syntax (`time.ParseDuration`), used by flags, configuration files, API fields and CEL. */

const nanosByUnit: ReadonlyMap<string, bigint> = new Map([
  ['ns', 1n],
  ['us', 1000n],
  ['µs', 1000n], // U+00B5, the micro sign
  ['μs', 1000n], // U+03BC, the Greek letter mu
  ['ms', 1_000_000n],
  ['s', 1_000_000_000n],
  ['m', 60_000_000_000n],
  ['h', 3_600_000_000_000n],
])

/** Parses `1h30m`, `-1.5s` or `0` into milliseconds. Returns undefined for invalid text. */
export function parseDuration(text: string): number | undefined {
  const nanos = parseDurationNanos(text)
  return nanos === undefined ? undefined : Number(nanos / 1_000_000n) + Number(nanos % 1_000_000n) / 1e6
}

/** Like `parseDuration`, but exact. The caller checks the range. */
export function parseDurationNanos(text: string): bigint | undefined {
  const body = text.replace(/^[+-]/, '')
  if (body === '0') return 0n
  if (body === '') return undefined
  const part = /(\d*)(?:\.(\d*))?(ns|us|µs|μs|ms|s|m|h)/y
  let nanos = 0n
  while (part.lastIndex < body.length) {
    const match = part.exec(body)
    if (!match) return undefined
    const [, whole = '', fraction = '', unit = ''] = match
    const digits = `${whole}${fraction}`
    const size = nanosByUnit.get(unit)
    if (size === undefined || digits === '') return undefined
    nanos += (BigInt(digits) * size) / 10n ** BigInt(fraction.length)
  }
  return text.startsWith('-') ? -nanos : nanos
}

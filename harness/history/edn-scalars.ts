/**
 * Converts the numbers and tagged strings of EDN, so that values are equal only if their texts mean the same.
 */

/**
 * A number if that loses nothing. Otherwise an integer is a bigint, and a decimal or a ratio is text.
 * Undefined if `word` is not a number.
 */
export function parseEdnNumber(word: string): number | bigint | string | undefined {
  const isExact = word.endsWith('M')
  const digits = isExact || word.endsWith('N') ? word.slice(0, -1) : word
  const number = Number(digits)
  // A double keeps any 15 digits, unless an exponent takes it out of range.
  if (digits.length <= 15 && Number.isFinite(number) && (number !== 0 || digits.length === 1)) return number
  if (Number.isNaN(number)) return /^[-+]?\d+\/\d+$/.test(word) ? word : undefined
  if (!isExact && /^([-+]?\d+|0x[\da-f]+)$/i.test(digits))
    return Number.isSafeInteger(number) ? number : BigInt(digits)
  // Programs print a double in its shortest form, or with 17 digits.
  const spellings = isExact ? [String(number)] : [String(number), number.toPrecision(17)]
  const decimal = normalDecimal(digits)
  return spellings.some((spelling) => normalDecimal(spelling) === decimal) ? number : decimal
}

/** `1.50` and `15e-1` both become `15e-1M`. */
function normalDecimal(text: string): string {
  const [mantissa = '', exponent = '0'] = text.toLowerCase().split('e')
  const [whole = '', fraction = ''] = mantissa.split('.')
  const digits = `${whole}${fraction}`.replace(/^[-+]?0*/, '')
  let length = digits.length
  while (digits[length - 1] === '0') length -= 1
  const power = Number(exponent) - fraction.length + digits.length - length
  return length === 0 ? '0' : `${text.startsWith('-') ? '-' : ''}${digits.slice(0, length)}e${power}M`
}

/** An instant becomes its text in UTC, and a UUID its text in lower case. Any other tag is dropped. */
export function untagged(tag: string, value: unknown): unknown {
  if (typeof value !== 'string') return value
  if (tag === '#uuid') return value.toLowerCase()
  if (tag !== '#inst') return value
  const date = new Date(/^[\d-]+T[\d:.]+$/.test(value) ? `${value}Z` : value)
  const belowMs = /\.\d{3}(\d{0,20}[1-9])/.exec(value)?.[1] ?? ''
  return Number.isNaN(date.getTime()) ? value : date.toISOString().replace('Z', `${belowMs}Z`)
}

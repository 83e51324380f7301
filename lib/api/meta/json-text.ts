/**
 * Variants of `JSON.parse` and `JSON.stringify` that keep every int64 exact. They call the native functions
 * and do extra work only if a large integer is present.
 */
import { defined } from '../../platform/assert.ts'
import { Int64, jsonInteger } from './int64.ts'
import { isArray, isObject } from './json.ts'

/** 2^53 has 16 digits. Repeating `\d` instead of using `{16}` lets the regex engine skip most characters. */
const sixteenDigits = new RegExp('\\d'.repeat(16))
const largeInteger = /(?:^|[:,[])\s*-?\d{16}/
const floatLiteral = /[:,[]\s*-?\d+[.eE][\d.eE+-]*\s*[,}\]]/

/** @throws SyntaxError */
export function parseJsonText(text: string): unknown {
  return sixteenDigits.test(text) && largeInteger.test(text) ? parseWith(text, readNumber) : JSON.parse(text)
}

/** The value of a number literal. @throws SyntaxError if it overflows a double */
export function readNumber(literal: string): unknown {
  if (/^-?\d{16,19}$/.test(literal)) return jsonInteger(BigInt(literal))
  const value = Number(literal)
  // A large double such as 1e18 is serialized as an integer literal. Convert it now, so that it equals the
  // value that is read back later.
  if (Math.abs(value) >= 2 ** 53 && Math.abs(value) < 2 ** 63) return jsonInteger(BigInt(String(value)))
  if (Number.isFinite(value)) return value
  throw new SyntaxError(`json: cannot unmarshal number ${literal.slice(0, 40)} into Go value of type float64`)
}

/** False if the text has no number with a fraction or an exponent. */
export function mayContainFloat(text: string): boolean {
  return floatLiteral.test(text)
}

/** Parses JSON, with `read` converting each number literal. @throws SyntaxError */
export function parseWith(text: string, read: (literal: string) => unknown): unknown {
  return JSON.parse(text, (_key, value: unknown, context?: { source?: string }) =>
    typeof value === 'number' ? read(defined(context?.source, 'the text of a number')) : value,
  )
}

export function stringifyJson(value: unknown): string {
  const before = Int64.roundings
  const text = JSON.stringify(value)
  return Int64.roundings === before ? text : stringifyExactly(value)
}

function stringifyExactly(value: unknown): string {
  if (value instanceof Int64) return value.toString()
  if (isArray(value)) return `[${value.map((item) => stringifyExactly(item ?? null)).join(',')}]`
  if (!isObject(value) || typeof value['toJSON'] === 'function') return JSON.stringify(value)
  const fields = Object.entries(value)
    .filter(([, field]) => field !== undefined)
    .map(([key, field]) => `${JSON.stringify(key)}:${stringifyExactly(field)}`)
  return `{${fields.join(',')}}`
}

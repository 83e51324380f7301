/**
 * `'%s'.format([…])`, in version 2 of cel-go's string library, which prints `%f` and `%e` for an English
 * reader.
 *
 * Source: cel-go ext/formatting.go.
 */
import { CelError } from '../errors.ts'
import { compareCelValues, runtimeTypeName } from '../operations.ts'
import { Duration, Timestamp } from '../time.ts'
import { CelList, CelMap, type CelValue, mapKeyOf, Opaque, Optional, TypeValue, Uint } from '../values.ts'
import { convertToString } from './standard.ts'

export interface FormatClause {
  readonly letter: string
  readonly precision: number
}

/** What each clause accepts, and how Kubernetes says so. */
export const clauseTypes: Readonly<Record<string, readonly [kinds: readonly string[], rule: string]>> = {
  s: [
    'string bool bytes int uint double map list type duration timestamp null_type'.split(' '),
    'string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, durations, and timestamps',
  ],
  d: [['int', 'uint'], 'decimal clause can only be used on integers'],
  f: [['double', 'string'], 'fixed-point clause can only be used on doubles'],
  e: [['double', 'string'], 'scientific clause can only be used on doubles'],
  b: [['int', 'uint', 'bool'], 'only integers and bools can be formatted as binary'],
  x: [['int', 'uint', 'string', 'bytes'], 'only integers, byte buffers, and strings can be formatted as hex'],
  X: [['int', 'uint', 'string', 'bytes'], 'only integers, byte buffers, and strings can be formatted as hex'],
  o: [['int', 'uint'], 'octal clause can only be used on integers'],
}

const defaultPrecision = 6
const precisionMax = 99

/** Splits a template into plain text and clauses. @throws CelError */
export function parseTemplate(template: string): readonly (string | FormatClause)[] {
  return template.split(/(%(?:\.\d*)?.?)/su).map((part, index) => {
    if (index % 2 === 0) return part
    if (part === '%%') return '%'
    if (part === '%') throw new CelError('unexpected end of string')
    const [, precision, letter = ''] = /^%(?:\.(\d+))?(.)$/su.exec(part) ?? []
    if (!Object.hasOwn(clauseTypes, letter))
      throw new CelError(
        `could not parse formatting clause: unrecognized formatting clause "${part.slice(1)}"`,
      )
    return { letter, precision: Number(precision ?? defaultPrecision) }
  })
}

/** With `isCoercing`, a numeric clause takes any number or boolean. @throws CelError */
export function formatTemplate(template: string, args: CelList, { isCoercing = false } = {}): string {
  let next = 0
  const texts = parseTemplate(template).map((part) => {
    if (typeof part === 'string') return part
    const value = args.at(next)
    if (value === undefined) throw new CelError(`index ${next} out of range`)
    next += 1
    const text = formatClause(part, value) ?? (isCoercing ? coercedClause(part, value) : undefined)
    if (text !== undefined) return text
    throw new CelError(
      `error during formatting: ${clauseTypes[part.letter]?.[1]}, was given ${runtimeTypeName(value)}`,
    )
  })
  return texts.join('')
}

/** Returns undefined if the clause does not accept the value. */
function formatClause({ letter, precision }: FormatClause, value: CelValue): string | undefined {
  const integer = value instanceof Uint ? value.value : typeof value === 'bigint' ? value : undefined
  switch (letter) {
    case 's':
      return plainText(value)
    case 'd':
      return integer?.toString()
    case 'o':
      return integer?.toString(8)
    case 'b':
      return (typeof value === 'boolean' ? BigInt(value) : integer)?.toString(2)
    case 'x':
      return integer?.toString(16) ?? hexadecimal(value)
    case 'X':
      return (integer?.toString(16) ?? hexadecimal(value))?.toUpperCase()
    default:
  }
  const number = typeof value === 'string' && /^(NaN|-?Infinity)$/.test(value) ? Number(value) : value
  if (typeof number !== 'number') return undefined
  if (precision > precisionMax) throw new CelError(`precision ${precision} exceeds ${precisionMax}`)
  // For `%e`, cel-go passes the precision as the width.
  return letter === 'f' ? groupedText(number, precision) : scientificText(number).padStart(precision)
}

function coercedClause(clause: FormatClause, value: CelValue): string | undefined {
  if (typeof value === 'boolean') return formatClause(clause, BigInt(value))
  if (typeof value === 'bigint') return formatClause(clause, Number(value))
  return typeof value === 'number' && clause.letter === 'd' ? String(value) : undefined
}

function hexadecimal(value: CelValue): string | undefined {
  return typeof value === 'string' || value instanceof Uint8Array
    ? Buffer.from(value).toString('hex')
    : undefined
}

function plainText(value: CelValue): string | undefined {
  if (value === null) return 'null'
  if (value instanceof Opaque || value instanceof Optional) return undefined
  if (value instanceof CelList) return `[${Array.from(value, nestedText).join(', ')}]`
  if (value instanceof Uint8Array) return Buffer.from(value).toString()
  if (!(value instanceof CelMap)) return convertToString(value)
  const entries = value
    .keys()
    .map((key) => [nestedText(key), nestedText(value.get(mapKeyOf(key) ?? '') ?? null)] as const)
  return `{${entries
    .sort(([a], [b]) => compareCelValues(a, b))
    .map((entry) => entry.join(':'))
    .join(', ')}}`
}

/** Inside a list or map, a value prints as a literal. */
function nestedText(value: CelValue): string {
  if (typeof value === 'string') return goQuoted(value)
  if (value instanceof Uint8Array) return `b${goQuoted(convertToString(value))}`
  if (value instanceof Timestamp) return `timestamp("${convertToString(value)}")`
  if (value instanceof Duration) return `duration("${convertToString(value)}")`
  if (value instanceof TypeValue) return value.name
  if (typeof value === 'number')
    return Number.isFinite(value) ? fixedText(value, defaultPrecision) : `"${convertToString(value)}"`
  const text = plainText(value)
  if (text === undefined) throw new CelError(`no formatting function for ${runtimeTypeName(value)}`)
  return text
}

const shortEscapes: ReadonlyMap<string, string> = new Map(
  Array.from('\u0007\b\f\n\r\t\v\\"', (character, index) => [character, `\\${'abfnrtv\\"'.charAt(index)}`]),
)

/** `strings.quote`, which escapes only the characters that have a short escape. */
export function celQuoted(text: string): string {
  return `"${text.replace(/[\p{Cc}\\"]/gu, (character) => shortEscapes.get(character) ?? character)}"`
}

/** Go's `%q`, which escapes all that is not printable. */
function goQuoted(text: string): string {
  return celQuoted(text).replace(/[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu, (character) => {
    const code = character.codePointAt(0) ?? 0
    if (code < 0x80) return `\\x${code.toString(16).padStart(2, '0')}`
    return code < 0x10000
      ? `\\u${code.toString(16).padStart(4, '0')}`
      : `\\U${code.toString(16).padStart(8, '0')}`
  })
}

/** Like `toFixed`, but as in Go: without an exponent, and with an exact tie rounded to the even digit. */
function fixedText(value: number, precision: number): string {
  const sign = value < 0 || Object.is(value, -0) ? '-' : ''
  const magnitude = Math.abs(value)
  if (magnitude >= 1e21) return `${sign}${BigInt(magnitude)}${(0).toFixed(precision).slice(1)}`
  const isTie = (magnitude * 2 ** (precision + 1)) % 2 === 1
  const truncated = magnitude.toFixed(precision + 1).replace(/\.?5$/, '')
  return sign + (isTie && /[02468]$/.test(truncated) ? truncated : magnitude.toFixed(precision))
}

function nonFiniteText(value: number): string {
  return String(value).replace('Infinity', '∞')
}

function groupedText(value: number, precision: number): string {
  if (!Number.isFinite(value)) return nonFiniteText(value)
  const text = fixedText(value === 0 ? 0 : value, precision)
  return text.replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ','))
}

/** `1.234568×10⁰³` */
function scientificText(value: number): string {
  if (!Number.isFinite(value)) return nonFiniteText(value)
  const [mantissa, exponent = ''] = value.toExponential(defaultPrecision).split('e')
  const digits = Array.from(exponent.slice(1).padStart(2, '0'), (digit) => '⁰¹²³⁴⁵⁶⁷⁸⁹'.charAt(Number(digit)))
  return `${mantissa}×10${exponent.startsWith('-') ? '⁻' : ''}${digits.join('')}`
}

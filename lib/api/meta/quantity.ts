/**
 * Resource quantities such as `100m`, `1.5Gi` and `2e3`, stored exactly as a BigInt of nano-units.
 *
 * As upstream, parsing rounds finer values away from zero and remembers the format (binary, decimal or
 * exponent) for printing.
 *
 * Source: k8s.io/apimachinery pkg/api/resource (quantity.go, suffix.go).
 */
import { memoize } from '../../platform/collections/memoize.ts'

export type QuantityFormat = 'BinarySI' | 'DecimalSI' | 'DecimalExponent'

export interface Quantity {
  /** The amount times 10^9. */
  readonly nano: bigint
  readonly format: QuantityFormat
}

const nanoPerUnit = 1_000_000_000n
const nanoPerMilli = 1_000_000n
const binaryNanoMax = (2n ** 63n - 1n) * nanoPerUnit
const shape = /^([+-]?)(\d*(?:\.\d*)?)(?:([eEinumkKMGTP]+)([-+]?\d*))?$/

const decimalSuffixes: ReadonlyMap<string, number> = new Map([
  ['n', -9],
  ['u', -6],
  ['m', -3],
  ['', 0],
  ['k', 3],
  ['M', 6],
  ['G', 9],
  ['T', 12],
  ['P', 15],
  ['E', 18],
])
const binarySuffixes: ReadonlyMap<string, number> = new Map([
  ['Ki', 1],
  ['Mi', 2],
  ['Gi', 3],
  ['Ti', 4],
  ['Pi', 5],
  ['Ei', 6],
])
const decimalNames = new Map(Array.from(decimalSuffixes, ([name, exponent]) => [exponent, name]))
const binaryNames = new Map(Array.from(binarySuffixes, ([name, exponent]) => [exponent, name]))
/** Larger exponents have no practical use and would allocate huge integers. */
const exponentMax = 40

/** Thrown for an invalid quantity, with upstream's message. */
export class QuantityError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'QuantityError'
  }
}

const formatText =
  "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
const suffixText = "unable to parse quantity's suffix"

interface Scale {
  readonly multiplier: bigint
  /** Decimal exponent. */
  readonly exponent: number
  readonly format: QuantityFormat
}

function scaleOf(letters: string, digits: string): Scale {
  if ((letters === 'e' || letters === 'E') && /\d/.test(digits)) {
    const exponent = Number(digits)
    if (Math.abs(exponent) > exponentMax) throw new QuantityError(suffixText)
    return { multiplier: 1n, exponent, format: 'DecimalExponent' }
  }
  if (digits !== '') throw new QuantityError(suffixText)
  const decimal = decimalSuffixes.get(letters)
  if (decimal !== undefined) return { multiplier: 1n, exponent: decimal, format: 'DecimalSI' }
  const binary = binarySuffixes.get(letters)
  if (binary === undefined) throw new QuantityError(suffixText)
  return { multiplier: 1024n ** BigInt(binary), exponent: 0, format: 'BinarySI' }
}

function ceilDivide(dividend: bigint, divisor: bigint): bigint {
  return (dividend + divisor - 1n) / divisor
}

/** @throws QuantityError */
export function parseQuantity(text: string | number): Quantity {
  return parseMemoized(String(text))
}

const parseMemoized = memoize(parseText)

function parseText(text: string): Quantity {
  const match = shape.exec(text)
  if (match === null || text === '') throw new QuantityError(formatText)
  const [, sign = '', number = '', letters = '', digits = ''] = match
  const { multiplier, exponent, format } = scaleOf(letters, digits)
  const [whole = '', fraction = ''] = number.split('.')
  const mantissa = BigInt(`${whole}${fraction}` || '0') * multiplier
  const power = 9 + exponent - fraction.length
  const exact = power >= 0 ? mantissa * 10n ** BigInt(power) : ceilDivide(mantissa, 10n ** BigInt(-power))
  const magnitude = format === 'BinarySI' && exact > binaryNanoMax ? binaryNanoMax : exact
  return { nano: sign === '-' ? -magnitude : magnitude, format }
}

export function tryParseQuantity(text: unknown): Quantity | undefined {
  if (typeof text !== 'string' && typeof text !== 'number') return undefined
  try {
    return parseQuantity(text)
  } catch (error) {
    if (error instanceof QuantityError) return undefined
    throw error
  }
}

export const zeroQuantity: Quantity = { nano: 0n, format: 'DecimalSI' }

/** Creates a quantity from whole units. `format` affects only printing. */
export function quantityOf(value: number | bigint, format: QuantityFormat = 'DecimalSI'): Quantity {
  return { nano: BigInt(value) * nanoPerUnit, format }
}

/** Creates a quantity from milli-units. */
export function quantityOfMilli(value: number | bigint): Quantity {
  return { nano: BigInt(value) * nanoPerMilli, format: 'DecimalSI' }
}

/** Negative, zero or positive as `a` is less than, equal to or more than `b`. */
export function compareQuantities(a: Quantity, b: Quantity): number {
  return a.nano < b.nano ? -1 : a.nano > b.nano ? 1 : 0
}

/** The result has the format of the first non-zero operand. */
export function addQuantities(a: Quantity, b: Quantity): Quantity {
  return { nano: a.nano + b.nano, format: a.nano === 0n ? b.format : a.format }
}

/** The result has the format of the first non-zero operand. */
export function subtractQuantities(a: Quantity, b: Quantity): Quantity {
  return { nano: a.nano - b.nano, format: a.nano === 0n ? b.format : a.format }
}

export function maxQuantity(a: Quantity, b: Quantity): Quantity {
  return compareQuantities(a, b) >= 0 ? a : b
}

function ceilAwayFromZero(nano: bigint, unit: bigint): bigint {
  return nano < 0n ? -ceilDivide(-nano, unit) : ceilDivide(nano, unit)
}

/** Converts to milli-units, rounding away from zero: `0.1` becomes 100. */
export function toMilli(quantity: Quantity): number {
  return Number(ceilAwayFromZero(quantity.nano, nanoPerMilli))
}

/** Like `toMilli`, but returns a bigint so that large sums stay exact. */
export function milliOf(quantity: Quantity): bigint {
  return ceilAwayFromZero(quantity.nano, nanoPerMilli)
}

/** Converts to whole units, rounding away from zero. */
export function toWhole(quantity: Quantity): number {
  return Number(ceilAwayFromZero(quantity.nano, nanoPerUnit))
}

/** Converts to a float, which may lose precision. */
export function toNumber(quantity: Quantity): number {
  return Number(quantity.nano) / 1e9
}

function formatDecimal(quantity: Quantity): string {
  let mantissa = String(quantity.nano)
  let exponent = -9
  while ((exponent < 18 || quantity.format === 'DecimalExponent') && mantissa.endsWith('000')) {
    mantissa = mantissa.slice(0, -3)
    exponent += 3
  }
  if (quantity.format === 'DecimalExponent') return exponent === 0 ? mantissa : `${mantissa}e${exponent}`
  return `${mantissa}${decimalNames.get(exponent) ?? ''}`
}

function formatBinary(quantity: Quantity): string {
  let whole = quantity.nano / nanoPerUnit
  let exponent = 0
  while (exponent < 6 && whole % 1024n === 0n) {
    whole /= 1024n
    exponent += 1
  }
  return `${whole}${binaryNames.get(exponent) ?? ''}`
}

/** The canonical form keeps the original format and uses the largest suffix that needs no fraction. */
export function formatQuantity(quantity: Quantity): string {
  if (quantity.nano === 0n) return '0'
  const small = 1024n * nanoPerUnit
  const isSmall = quantity.nano > -small && quantity.nano < small
  if (quantity.format === 'BinarySI') {
    return isSmall || quantity.nano % nanoPerUnit !== 0n
      ? formatDecimal({ ...quantity, format: 'DecimalSI' })
      : formatBinary(quantity)
  }
  return formatDecimal(quantity)
}

/** Canonicalizes a quantity string. Invalid input is returned unchanged. */
export function canonicalQuantity(text: string | number): string {
  const quantity = tryParseQuantity(text)
  return quantity === undefined ? String(text) : formatQuantity(quantity)
}

/** Canonicalizes a quantity in a resource list, which Kubernetes rounds up to milli-units. */
export function canonicalAmount(text: string): string {
  const quantity = tryParseQuantity(text)
  return quantity ? formatQuantity({ ...quantity, nano: milliOf(quantity) * nanoPerMilli }) : text
}

/**
 * True if a release before 0.3.0 could have stored `stored` for the amount `text`. Those releases neither
 * rounded to thousandths nor capped, but rounded amounts such as `1.1Gi` up to whole bytes.
 */
export function isLegacyFormOf(stored: string, text: string): boolean {
  const before = tryParseQuantity(stored)
  const after = tryParseQuantity(text)
  if (!before || !after) return false
  const isFractionalBytes = after.nano > 1024n * nanoPerUnit && after.nano % nanoPerUnit !== 0n
  if (isFractionalBytes && before.nano === ceilDivide(after.nano, nanoPerUnit) * nanoPerUnit) return true
  return canonicalAmount(stored) === canonicalAmount(text)
}

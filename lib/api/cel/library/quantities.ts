/**
 * Functions on quantities.
 *
 * Kubernetes holds a quantity as an int64 with a decimal exponent if it is short, and as a big decimal
 * otherwise. Only the first form can be an integer, and only without a negative exponent. So `2k` is an
 * integer, but `2000m` and `1.5Gi` are not.
 *
 * Source: k8s.io/apiserver pkg/cel/library/quantity.go; k8s.io/apimachinery pkg/api/resource.
 */
import { parseQuantity, QuantityError } from '../../meta/quantity.ts'
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { Overload } from '../function-table.ts'
import { compareCelValues } from '../operations.ts'
import { type CelValue, Opaque } from '../values.ts'
import { comparisons, contentOf, succeeds, textArgument, traversalCost } from './arguments.ts'

export const quantityType = 'kubernetes.Quantity'

/** `digits` times ten to the power of `exponent`. */
class Amount {
  readonly digits: bigint
  readonly exponent: number
  readonly isBig: boolean
  constructor(digits: bigint, exponent: number, isBig: boolean) {
    this.digits = digits
    this.exponent = exponent
    this.isBig = isBig
  }

  /** The digits for an exponent that is not larger than this one. */
  digitsAt(exponent: number): bigint {
    return this.digits * 10n ** BigInt(this.exponent - exponent)
  }
}

const nanoExponent = -9
const int64Max = 2n ** 63n - 1n
const isInt64 = (value: bigint): boolean => BigInt.asIntN(64, value) === value

function valueOf(amount: Amount): Opaque {
  return new Opaque(quantityType, String(amount.digitsAt(nanoExponent)), amount)
}

/** @throws CelError */
export function readQuantity(text: CelValue | undefined): Opaque {
  try {
    return valueOf(parseAmount(textArgument(text)))
  } catch (error) {
    if (error instanceof QuantityError) throw new CelError(error.message)
    throw error
  }
}

function parseAmount(text: string): Amount {
  const { nano, format } = parseQuantity(text)
  const [, zeros, whole = '', fraction = '', suffix = ''] =
    /^[+-]?(0*)(\d*)(?:\.(\d*))?(.*)$/.exec(text) ?? []
  const isBinary = format === 'BinarySI'
  const exponent = isBinary ? 0 : exponentOf(suffix) - fraction.length
  const digitCount = Math.max(1, whole.length) + fraction.length
  const isShort = isBinary
    ? fraction === '' && digitCount + 3 * (1 + 'KMGTPE'.indexOf(suffix.charAt(0))) <= 14
    : digitCount <= 18 && exponent >= nanoExponent
  if (isShort) return new Amount(nano / 10n ** BigInt(exponent - nanoExponent), exponent, false)
  if (`${zeros}${whole}${fraction}` === '')
    throw new QuantityError('unable to parse numeric part of quantity')
  // Kubernetes rounds every long quantity to nine decimal places, except zero.
  if (nano === 0n) return new Amount(0n, Math.max(nanoExponent, isBinary ? -fraction.length : exponent), true)
  const isCapped = isBinary && (nano < 0n ? -nano : nano) === int64Max * 1_000_000_000n
  return isCapped ? new Amount(nano / 1_000_000_000n, 0, true) : new Amount(nano, nanoExponent, true)
}

function exponentOf(suffix: string): number {
  if (/\d/.test(suffix)) return Number(suffix.slice(1))
  return 3 * ['n', 'u', 'm', '', 'k', 'M', 'G', 'T', 'P', 'E'].indexOf(suffix) + nanoExponent
}

/** An operand is a quantity or an integer. */
function amountOf(value: CelValue | undefined): Amount {
  return typeof value === 'bigint' ? new Amount(value, 0, false) : contentOf(value, Amount)
}

function add(a: Amount, b: Amount): Amount {
  const isBig = a.isBig || b.isBig
  if (!isBig && b.digits === 0n) return a
  if (!isBig && a.digits === 0n) return b
  const exponent = Math.min(a.exponent, b.exponent)
  const terms = [a.digitsAt(exponent), b.digitsAt(exponent)] as const
  const sum = terms[0] + terms[1]
  const isOverflow = ![...terms, sum].every(isInt64)
  return new Amount(sum, exponent, isBig || isOverflow)
}

/** Kubernetes first tries to add the negated int64, and negating the lowest int64 does not change it. */
function subtract(a: Amount, { digits, exponent, isBig }: Amount): Amount {
  const short = add(a, new Amount(BigInt.asIntN(64, -digits), exponent, isBig))
  return short.isBig ? add(a, new Amount(-digits, exponent, isBig)) : short
}

function integerOf(amount: Amount): bigint | undefined {
  if (amount.isBig || amount.exponent < 0) return undefined
  return isInt64(amount.digitsAt(0)) ? amount.digitsAt(0) : undefined
}

function approximate({ digits, exponent }: Amount): number {
  const power = Number(`1e${Math.abs(exponent)}`)
  return Number(digits) * (exponent < 0 ? 1 / power : power)
}

export const quantityLibrary: readonly Overload[] = [
  globalFunction('quantity', {
    parameters: 'string',
    result: quantityType,
    run: readQuantity,
    cost: traversalCost(),
  }),
  globalFunction('isQuantity', {
    parameters: 'string',
    result: 'bool',
    run: (text) => succeeds(() => readQuantity(text)),
    cost: traversalCost(),
  }),
  // Kubernetes documents `q.sign()`, but implements only `sign(q)`.
  ...[globalFunction, memberFunction].map((declare) =>
    declare('sign', {
      parameters: quantityType,
      result: 'int',
      run: (value) => BigInt(compareCelValues(amountOf(value).digits, 0n)),
    }),
  ),
  memberFunction('isInteger', {
    parameters: quantityType,
    result: 'bool',
    run: (value) => integerOf(amountOf(value)) !== undefined,
  }),
  memberFunction('asInteger', {
    parameters: quantityType,
    result: 'int',
    run: (value) => {
      const integer = integerOf(amountOf(value))
      if (integer === undefined) throw new CelError('cannot convert value to integer')
      return integer
    },
  }),
  memberFunction('asApproximateFloat', {
    parameters: quantityType,
    result: 'double',
    run: (value) => approximate(amountOf(value)),
  }),
  ...[quantityType, 'int'].flatMap((other) => [
    memberFunction('add', {
      parameters: `${quantityType}, ${other}`,
      result: quantityType,
      run: (a, b) => valueOf(add(amountOf(a), amountOf(b))),
    }),
    memberFunction('sub', {
      parameters: `${quantityType}, ${other}`,
      result: quantityType,
      run: (a, b) => valueOf(subtract(amountOf(a), amountOf(b))),
    }),
  ]),
  ...comparisons(quantityType, (a, b) =>
    compareCelValues(amountOf(a).digitsAt(nanoExponent), amountOf(b).digitsAt(nanoExponent)),
  ),
]

/**
 * The CEL standard library: sizes, conversions, string predicates, time accessors and optionals.
 *
 * Source: cel-spec langdef.md (list of standard definitions); cel-go common/stdlib, common/types,
 * cel/library.go.
 */
import { CelError, noSuchOverload } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { CallCost, Overload } from '../function-table.ts'
import { checkedDuration, checkedInt, checkedTimestamp, checkedUint, runtimeTypeName } from '../operations.ts'
import { codePointCount, celSizeOf, traversal } from '../runtime-cost.ts'
import * as time from '../time.ts'
import { CelList, CelMap, Optional, TypeValue, Uint } from '../values.ts'
import type { CelValue } from '../values.ts'
import { matches, regexCost } from './regex.ts'
import { listArgument, textArgument, traversalCost } from './arguments.ts'

function size(value: CelValue | undefined): bigint {
  if (typeof value === 'string') return BigInt(codePointCount(value))
  if (value instanceof Uint8Array) return BigInt(value.length)
  if (value instanceof CelList || value instanceof CelMap) return BigInt(value.size)
  throw noSuchOverload()
}

const sizes: readonly Overload[] = ['string', 'bytes', 'list(A)', 'map(A, B)'].flatMap((parameters) => [
  globalFunction('size', { parameters, result: 'int', run: size }),
  memberFunction('size', { parameters, result: 'int', run: size }),
])

function toInt(value: CelValue | undefined): bigint {
  if (typeof value === 'bigint') return value
  if (value instanceof Uint) return checkedInt(value.value)
  if (value instanceof time.Timestamp) return value.seconds
  if (value instanceof time.Duration) return value.nanos
  if (typeof value === 'number') {
    // The negated comparison also rejects NaN.
    if (!(Math.abs(value) < 2 ** 63)) throw new CelError('integer overflow')
    return checkedInt(BigInt(Math.trunc(value)))
  }
  const text = textArgument(value)
  if (!/^[+-]?\d+$/.test(text)) throw parseFailure('ParseInt', text)
  return checkedInt(BigInt(text.replace('+', '')))
}

function parseFailure(call: string, text: string): CelError {
  return new CelError(`strconv.${call}: parsing ${JSON.stringify(text)}: invalid syntax`)
}

function toUint(value: CelValue | undefined): Uint {
  if (value instanceof Uint) return value
  if (typeof value === 'string' && !/^\d+$/.test(value)) throw parseFailure('ParseUint', value)
  if (typeof value !== 'number') return checkedUint(typeof value === 'string' ? BigInt(value) : toInt(value))
  if (!(value >= 0 && value < 2 ** 64)) throw new CelError('unsigned integer overflow')
  return new Uint(BigInt(Math.trunc(value)))
}

const floatShape = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i
const hexFloatShape = /^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?p([+-]?\d+)$/i

function toDouble(value: CelValue | undefined): number {
  if (typeof value === 'number') return value
  if (typeof value === 'bigint') return Number(value)
  if (value instanceof Uint) return Number(value.value)
  return parseDouble(textArgument(value))
}

/** Go's ParseFloat, which allows an underscore between digits. */
function parseDouble(text: string): number {
  if (/^[+-]?inf(inity)?$/i.test(text)) return text.startsWith('-') ? -Infinity : Infinity
  if (/^nan$/i.test(text)) return Number.NaN
  const plain = text.replace(/(?<=\d)_(?=\d)/g, '')
  const [, sign, whole, fraction = '', exponent] = hexFloatShape.exec(plain) ?? []
  if (whole === undefined && !floatShape.test(plain)) throw parseFailure('ParseFloat', text)
  const number =
    whole === undefined
      ? Number(plain)
      : (sign === '-' ? -1 : 1) *
        Number.parseInt(whole + fraction, 16) *
        2 ** (Number(exponent) - 4 * fraction.length)
  if (!Number.isFinite(number))
    throw new CelError(`strconv.ParseFloat: parsing ${JSON.stringify(text)}: value out of range`)
  return number
}

/** Formats a double like Go's `%g`, with the fewest digits needed. */
function doubleText(value: number): string {
  if (Number.isNaN(value)) return 'NaN'
  if (!Number.isFinite(value)) return value > 0 ? '+Inf' : '-Inf'
  if (value !== 0 && (Math.abs(value) >= 1e6 || Math.abs(value) < 1e-4)) {
    return value.toExponential().replace(/e([+-])(\d)$/, 'e$10$2')
  }
  return Object.is(value, -0) ? '-0' : String(value)
}

/** `string(x)`. */
export function convertToString(value: CelValue | undefined): string {
  if (typeof value === 'number') return doubleText(value)
  if (typeof value === 'bigint' || typeof value === 'boolean') return String(value)
  if (value instanceof Uint) return String(value.value)
  if (value instanceof time.Timestamp) return time.formatTimestamp(value)
  if (value instanceof time.Duration) return time.formatDuration(value)
  if (value instanceof TypeValue) return value.name
  if (!(value instanceof Uint8Array)) return textArgument(value)
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value)
  } catch (error) {
    if (error instanceof TypeError) throw new CelError('invalid UTF-8 in bytes, cannot convert to string')
    throw error
  }
}

function toBool(value: CelValue | undefined): boolean {
  if (typeof value === 'boolean') return value
  const text = textArgument(value)
  if (['1', 't', 'T', 'true', 'TRUE', 'True'].includes(text)) return true
  if (['0', 'f', 'F', 'false', 'FALSE', 'False'].includes(text)) return false
  throw parseFailure('ParseBool', text)
}

function toTimestamp(value: CelValue | undefined): time.Timestamp {
  if (value instanceof time.Timestamp) return value
  if (typeof value === 'bigint') return checkedTimestamp(value * 1_000_000_000n)
  const parsed = time.parseTimestamp(textArgument(value))
  if (parsed === undefined) throw new CelError(`invalid timestamp ${JSON.stringify(value)}`)
  return checkedTimestamp(parsed.nanos, parsed.offsetMinutes)
}

function toDuration(value: CelValue | undefined): time.Duration {
  if (value instanceof time.Duration) return value
  if (typeof value === 'bigint')
    throw new CelError("type conversion error from 'int' to 'google.protobuf.Duration'")
  const parsed = time.parseCelDuration(textArgument(value))
  if (parsed === undefined) throw new CelError(`time: invalid duration ${JSON.stringify(value)}`)
  return checkedDuration(parsed.nanos)
}

interface Conversion {
  readonly from: readonly string[]
  readonly run: (value: CelValue | undefined) => CelValue
  readonly cost?: CallCost
}

/**
 * A conversion between strings and bytes reads its argument, but is charged for that only if its type is
 * known.
 */
function recodingCost(from: string): CallCost {
  return ([value], _, [type]) => (type?.kind === from ? traversal(celSizeOf(value)) : 1)
}

const conversions: readonly (readonly [string, string, Conversion])[] = [
  ['int', 'int', { from: ['int', 'uint', 'double', 'string', 'timestamp', 'duration'], run: toInt }],
  ['uint', 'uint', { from: ['uint', 'int', 'double', 'string'], run: toUint }],
  ['double', 'double', { from: ['double', 'int', 'uint', 'string'], run: toDouble }],
  ['bool', 'bool', { from: ['bool', 'string'], run: toBool }],
  [
    'string',
    'string',
    {
      from: ['string', 'bool', 'int', 'uint', 'double', 'bytes', 'timestamp', 'duration', 'type'],
      run: convertToString,
      cost: recodingCost('bytes'),
    },
  ],
  [
    'bytes',
    'bytes',
    {
      from: ['bytes', 'string'],
      run: (value) => (value instanceof Uint8Array ? value : new TextEncoder().encode(textArgument(value))),
      cost: recodingCost('string'),
    },
  ],
  ['timestamp', 'timestamp', { from: ['timestamp', 'string', 'int'], run: toTimestamp }],
  ['duration', 'duration', { from: ['duration', 'string', 'int'], run: toDuration }],
]

const stringTests: readonly Overload[] = [
  memberFunction('startsWith', {
    parameters: 'string, string',
    result: 'bool',
    run: (text, prefix) => textArgument(text).startsWith(textArgument(prefix)),
    cost: traversalCost(),
  }),
  memberFunction('endsWith', {
    parameters: 'string, string',
    result: 'bool',
    run: (text, suffix) => textArgument(text).endsWith(textArgument(suffix)),
    cost: traversalCost(),
  }),
  memberFunction('contains', {
    parameters: 'string, string',
    result: 'bool',
    run: (text, part) => textArgument(text).includes(textArgument(part)),
    cost: ([text, part]) => traversal(celSizeOf(text)) * traversal(celSizeOf(part)),
  }),
  memberFunction('matches', { parameters: 'string, string', result: 'bool', run: matches, cost: regexCost }),
  globalFunction('matches', { parameters: 'string, string', result: 'bool', run: matches, work: regexCost }),
]

const timeGetters: readonly (readonly [string, time.TimePart, number])[] = [
  ['getFullYear', 'year', 0],
  ['getMonth', 'month', 0],
  ['getDate', 'day', 0],
  ['getDayOfMonth', 'day', -1],
  ['getDayOfWeek', 'weekday', 0],
  ['getDayOfYear', 'dayOfYear', 0],
  ['getHours', 'hour', 0],
  ['getMinutes', 'minute', 0],
  ['getSeconds', 'second', 0],
  ['getMilliseconds', 'ms', 0],
]

function timestampGetter([name, part, offset]: (typeof timeGetters)[number]): readonly Overload[] {
  const run = (value: CelValue | undefined, zone?: CelValue): CelValue => {
    const result = time.timePart(toTimestamp(value), part, typeof zone === 'string' ? zone : 'UTC')
    if (result === undefined) throw new CelError(`unknown time zone ${zone}`)
    return BigInt(result + offset)
  }
  return [
    memberFunction(name, { parameters: 'timestamp', result: 'int', run }),
    memberFunction(name, { parameters: 'timestamp, string', result: 'int', run }),
  ]
}

const durationGetters: readonly Overload[] = [
  ['getHours', 3_600_000_000_000n] as const,
  ['getMinutes', 60_000_000_000n] as const,
  ['getSeconds', 1_000_000_000n] as const,
  ['getMilliseconds', 1_000_000n] as const,
].map(([name, unit]) =>
  memberFunction(name, {
    parameters: 'duration',
    result: 'int',
    run: (value) => toDuration(value).nanos / unit,
  }),
)

function optionalOf(value: CelValue | undefined): Optional {
  if (value instanceof Optional) return value
  throw noSuchOverload()
}

/** The zero of timestamps is the start of the year 1. */
const zeroTimestampSeconds = -62_135_596_800n

/** In Kubernetes, a list or map that has a schema is never zero. */
function isZero(value: CelValue | undefined): boolean {
  if ((value instanceof CelList || value instanceof CelMap) && value.type !== undefined) return false
  if (value instanceof Uint) return value.value === 0n
  if (value instanceof time.Duration) return value.nanos === 0n
  if (value instanceof time.Timestamp) return value.nanos === zeroTimestampSeconds * 1_000_000_000n
  if (value instanceof CelList || value instanceof CelMap || value instanceof Uint8Array)
    return celSizeOf(value) === 0
  return !value && !Number.isNaN(value)
}

const unwrapping = {
  parameters: 'list(optional_type(A))',
  result: 'list(A)',
  run: (list?: CelValue) =>
    CelList.of(
      Array.from(listArgument(list), (item) => optionalOf(item).value).filter((value) => value !== undefined),
    ),
}

const optionals: readonly Overload[] = [
  globalFunction('optional.unwrap', unwrapping),
  memberFunction('unwrapOpt', unwrapping),
  memberFunction('first', {
    parameters: 'list(A)',
    result: 'optional_type(A)',
    run: (list) => new Optional(listArgument(list).at(0)),
  }),
  memberFunction('last', {
    parameters: 'list(A)',
    result: 'optional_type(A)',
    run: (list) => new Optional(listArgument(list).at(listArgument(list).size - 1)),
  }),
  globalFunction('optional.of', {
    parameters: 'A',
    result: 'optional_type(A)',
    run: (value) => new Optional(value),
  }),
  globalFunction('optional.ofNonZeroValue', {
    parameters: 'A',
    result: 'optional_type(A)',
    run: (value) => (isZero(value) ? new Optional() : new Optional(value)),
  }),
  globalFunction('optional.none', {
    parameters: '',
    result: 'optional_type(A)',
    run: () => new Optional(),
  }),
  memberFunction('hasValue', {
    parameters: 'optional_type(A)',
    result: 'bool',
    run: (value) => optionalOf(value).value !== undefined,
  }),
  memberFunction('value', {
    parameters: 'optional_type(A)',
    result: 'A',
    run: (each) => {
      const { value } = optionalOf(each)
      if (value === undefined) throw new CelError('optional.none() dereference')
      return value
    },
  }),
  // The evaluator calls neither of these two, because it evaluates the alternative only if that is needed.
  memberFunction('or', {
    parameters: 'optional_type(A), optional_type(A)',
    result: 'optional_type(A)',
    run: (value, other) => (optionalOf(value).value === undefined ? optionalOf(other) : optionalOf(value)),
  }),
  memberFunction('orValue', {
    parameters: 'optional_type(A), A',
    result: 'A',
    run: (value, other) => optionalOf(value).value ?? other ?? null,
  }),
]

export const standardLibrary: readonly Overload[] = [
  ...sizes,
  ...conversions.flatMap(([name, result, { from, ...rest }]) =>
    from.map((parameters) => globalFunction(name, { parameters, result, ...rest })),
  ),
  globalFunction('type', {
    parameters: 'A',
    result: 'type',
    run: (value) => new TypeValue(runtimeTypeName(value ?? null)),
  }),
  globalFunction('dyn', { parameters: 'dyn', result: 'dyn', run: (value) => value ?? null }),
  ...stringTests,
  ...timeGetters.flatMap(timestampGetter),
  ...durationGetters,
  ...optionals,
]

/**
 * The CEL standard library: sizes, conversions, string predicates, time accessors and optionals.
 *
 * Source: cel-spec langdef.md (list of standard definitions); cel-go common/stdlib, common/types,
 * cel/library.go.
 */
import { CelError, noSuchOverload } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { Overload } from '../function-table.ts'
import { checkedDuration, checkedInt, checkedTimestamp, checkedUint, runtimeTypeName } from '../operations.ts'
import * as time from '../time.ts'
import { CelList, CelMap, Optional, TypeValue, Uint } from '../values.ts'
import type { CelValue } from '../values.ts'
import { matches, regexCost } from './regex.ts'
import { listOf, textOf } from './arguments.ts'

function size(value: CelValue | undefined): bigint {
  if (typeof value === 'string')
    return BigInt(/[\ud800-\udfff]/.test(value) ? Array.from(value).length : value.length)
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
  if (value instanceof time.Timestamp) return value.nanos / 1_000_000_000n
  if (value instanceof time.Duration) return value.nanos
  if (typeof value === 'number') {
    // The negated comparison also rejects NaN.
    if (!(Math.abs(value) < 2 ** 63)) throw new CelError('integer overflow')
    return checkedInt(BigInt(Math.trunc(value)))
  }
  const text = textOf(value)
  if (!/^[+-]?\d+$/.test(text)) throw parseFailure('ParseInt', text)
  return checkedInt(BigInt(text.replace('+', '')))
}

function parseFailure(call: string, text: string): CelError {
  return new CelError(`strconv.${call}: parsing ${JSON.stringify(text)}: invalid syntax`)
}

function toUint(value: CelValue | undefined): Uint {
  if (value instanceof Uint) return value
  if (typeof value === 'string' && !/^\d+$/.test(value)) throw parseFailure('ParseUint', value)
  return checkedUint(typeof value === 'string' ? BigInt(value) : toInt(value))
}

const floatShape = /^[+-]?((\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?|inf(inity)?|nan)$/i

function toDouble(value: CelValue | undefined): number {
  if (typeof value === 'number') return value
  if (typeof value === 'bigint') return Number(value)
  if (value instanceof Uint) return Number(value.value)
  const text = textOf(value)
  if (!floatShape.test(text)) throw parseFailure('ParseFloat', text)
  const lower = text.toLowerCase()
  if (lower.includes('inf')) return lower.startsWith('-') ? -Infinity : Infinity
  return Number(text)
}

/** Formats a double like Go's `%g`, with the fewest digits needed. */
export function doubleText(value: number): string {
  if (Number.isNaN(value)) return 'NaN'
  if (!Number.isFinite(value)) return value > 0 ? '+Inf' : '-Inf'
  if (value !== 0 && (Math.abs(value) >= 1e21 || Math.abs(value) < 1e-4)) {
    return value.toExponential().replace(/e([+-])(\d)$/, 'e$10$2')
  }
  return String(value)
}

/** `string(x)`. */
export function toText(value: CelValue | undefined): string {
  if (typeof value === 'number') return doubleText(value)
  if (typeof value === 'bigint' || typeof value === 'boolean') return String(value)
  if (value instanceof Uint) return String(value.value)
  if (value instanceof time.Timestamp) return time.formatTimestamp(value)
  if (value instanceof time.Duration) return time.formatDuration(value)
  if (value instanceof TypeValue) return value.name
  if (!(value instanceof Uint8Array)) return textOf(value)
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(value)
  } catch (error) {
    if (error instanceof TypeError) throw new CelError('invalid UTF-8 in bytes, cannot convert to string')
    throw error
  }
}

function toBool(value: CelValue | undefined): boolean {
  if (typeof value === 'boolean') return value
  const text = textOf(value)
  if (['1', 't', 'T', 'true', 'TRUE', 'True'].includes(text)) return true
  if (['0', 'f', 'F', 'false', 'FALSE', 'False'].includes(text)) return false
  throw parseFailure('ParseBool', text)
}

function toTimestamp(value: CelValue | undefined): time.Timestamp {
  if (value instanceof time.Timestamp) return value
  if (typeof value === 'bigint') return checkedTimestamp(value * 1_000_000_000n)
  const parsed = time.parseTimestamp(textOf(value))
  if (parsed === undefined) throw new CelError(`invalid timestamp ${JSON.stringify(value)}`)
  return checkedTimestamp(parsed.nanos)
}

function toDuration(value: CelValue | undefined): time.Duration {
  if (value instanceof time.Duration) return value
  if (typeof value === 'bigint') return new time.Duration(value)
  const parsed = time.parseDuration(textOf(value))
  if (parsed === undefined) throw new CelError(`time: invalid duration ${JSON.stringify(value)}`)
  return checkedDuration(parsed.nanos)
}

interface Conversion {
  readonly from: readonly string[]
  readonly run: (value: CelValue | undefined) => CelValue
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
      run: toText,
    },
  ],
  [
    'bytes',
    'bytes',
    {
      from: ['bytes', 'string'],
      run: (value) => (value instanceof Uint8Array ? value : new TextEncoder().encode(textOf(value))),
    },
  ],
  ['timestamp', 'timestamp', { from: ['timestamp', 'string', 'int'], run: toTimestamp }],
  ['duration', 'duration', { from: ['duration', 'string', 'int'], run: toDuration }],
]

const stringTests: readonly Overload[] = [
  memberFunction('startsWith', {
    parameters: 'string, string',
    result: 'bool',
    run: (text, prefix) => textOf(text).startsWith(textOf(prefix)),
  }),
  memberFunction('endsWith', {
    parameters: 'string, string',
    result: 'bool',
    run: (text, suffix) => textOf(text).endsWith(textOf(suffix)),
  }),
  memberFunction('contains', {
    parameters: 'string, string',
    result: 'bool',
    run: (text, part) => textOf(text).includes(textOf(part)),
    cost: ([text, part]) =>
      Math.max(1, Math.ceil(textOf(text).length * 0.1) * Math.ceil(textOf(part).length * 0.1)),
  }),
  memberFunction('matches', { parameters: 'string, string', result: 'bool', run: matches, cost: regexCost }),
  globalFunction('matches', { parameters: 'string, string', result: 'bool', run: matches, cost: regexCost }),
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

function isZero(value: CelValue | undefined): boolean {
  if (
    value === undefined ||
    value === null ||
    value === false ||
    value === '' ||
    value === 0 ||
    value === 0n
  ) {
    return true
  }
  if (value instanceof Uint) return value.value === 0n
  return (value instanceof CelList || value instanceof CelMap) && value.size === 0
}

const unwrapping = {
  parameters: 'list(optional_type(A))',
  result: 'list(A)',
  run: (list?: CelValue) =>
    CelList.of(
      Array.from(listOf(list), (item) => optionalOf(item).value).filter((value) => value !== undefined),
    ),
}

const optionals: readonly Overload[] = [
  globalFunction('optional.unwrap', unwrapping),
  memberFunction('unwrapOpt', unwrapping),
  memberFunction('first', {
    parameters: 'list(A)',
    result: 'optional_type(A)',
    run: (list) => new Optional(listOf(list).at(0)),
  }),
  memberFunction('last', {
    parameters: 'list(A)',
    result: 'optional_type(A)',
    run: (list) => new Optional(listOf(list).at(listOf(list).size - 1)),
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
  ...conversions.flatMap(([name, result, { from, run }]) =>
    from.map((parameters) => globalFunction(name, { parameters, result, run })),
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

/**
 * Functions on semantic versions and numbers.
 *
 * Source: k8s.io/apiserver pkg/cel/library/semverlib.go; cel-go ext/math.go; semver.org.
 */
import { CelError, noSuchOverload } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { Overload } from '../function-table.ts'
import { checkedInt, compareCelValues } from '../operations.ts'
import { CelList, Opaque, Uint } from '../values.ts'
import type { CelValue } from '../values.ts'
import { comparisons, contentOf, intArgument, succeeds, textArgument, traversalCost } from './arguments.ts'

const semverType = 'kubernetes.Semver'
export const semverShape =
  /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(?:-((?:0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)(?:\.(?:0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*))*))?(?:\+([0-9a-zA-Z-]+(?:\.[0-9a-zA-Z-]+)*))?$/

class Semver {
  readonly numbers: readonly bigint[]
  readonly prerelease: readonly string[]
  constructor(numbers: readonly bigint[], prerelease: readonly string[]) {
    this.numbers = numbers
    this.prerelease = prerelease
  }
}

/** Strips a leading `v` and leading zeros, and fills in missing minor and patch numbers. */
function normalizedVersion(text: string): string {
  const [, numbers = '', rest = ''] = /^v?([\d.]*)(.*)$/s.exec(text) ?? []
  const parts = numbers.split('.').map((part) => part.replace(/^0+(?=\d)/, ''))
  if (parts.length < 3 && rest !== '') return text
  while (parts.length < 3) parts.push('0')
  return parts.join('.') + rest
}

export function readSemver(text: CelValue | undefined, isNormalized?: CelValue): Opaque {
  const source = isNormalized === true ? normalizedVersion(textArgument(text)) : textArgument(text)
  const match = semverShape.exec(source)
  if (match === null) throw new CelError(`Invalid semantic version ${JSON.stringify(text)}`)
  const numbers = [match[1], match[2], match[3]].map((part) => BigInt(part ?? '0'))
  const prerelease = match[4] === undefined ? [] : match[4].split('.')
  const isTooLarge = (part: bigint | string): boolean => /^\d+$/.test(`${part}`) && BigInt(part) >= 2n ** 64n
  if ([...numbers, ...prerelease].some(isTooLarge))
    throw new CelError(`a number in ${JSON.stringify(text)} is out of range`)
  const key = `${numbers.join('.')}-${prerelease.join('.')}`
  return new Opaque(semverType, key, new Semver(numbers, prerelease))
}

function comparePrerelease(a: string, b: string): number {
  const isNumberA = /^\d+$/.test(a)
  const isNumberB = /^\d+$/.test(b)
  if (isNumberA && isNumberB) return compareCelValues(BigInt(a), BigInt(b))
  if (isNumberA !== isNumberB) return isNumberA ? -1 : 1
  return compareCelValues(a, b)
}

function compareSemver(a: CelValue | undefined, b: CelValue | undefined): number {
  const left = contentOf(a, Semver)
  const right = contentOf(b, Semver)
  for (const [index, number] of left.numbers.entries()) {
    const order = compareCelValues(number, right.numbers[index] ?? 0n)
    if (order !== 0) return order
  }
  const pre = left.prerelease
  const other = right.prerelease
  if (pre.length === 0 || other.length === 0) return Math.sign(other.length - pre.length)
  for (const [index, part] of pre.entries()) {
    const counterpart = other[index]
    const order = counterpart === undefined ? 1 : comparePrerelease(part, counterpart)
    if (order !== 0) return order
  }
  return pre.length < other.length ? -1 : 0
}

const semvers: readonly Overload[] = [
  ...['string', 'string, bool'].flatMap((parameters) => [
    globalFunction('semver', { parameters, result: semverType, run: readSemver, cost: traversalCost() }),
    globalFunction('isSemver', {
      parameters,
      result: 'bool',
      run: (text, isNormalized) => succeeds(() => readSemver(text, isNormalized)),
      cost: traversalCost(),
    }),
  ]),
  ...['major', 'minor', 'patch'].map((name, index) =>
    memberFunction(name, {
      parameters: semverType,
      result: 'int',
      run: (value) => BigInt.asIntN(64, contentOf(value, Semver).numbers[index] ?? 0n),
    }),
  ),
]

function doubleOf(value: CelValue | undefined): number {
  if (typeof value === 'number') return value
  throw noSuchOverload()
}

function roundHalfAway(value: number): number {
  return Math.sign(value) * Math.round(Math.abs(value))
}

const doubleFunctions: readonly (readonly [string, (value: number) => number])[] = [
  ['ceil', Math.ceil],
  ['floor', Math.floor],
  ['round', roundHalfAway],
  ['trunc', Math.trunc],
]
const doubleTests: readonly (readonly [string, (value: number) => boolean])[] = [
  ['isNaN', Number.isNaN],
  ['isInf', (value) => Math.abs(value) === Infinity],
  ['isFinite', Number.isFinite],
]
function shiftOf(count: bigint): bigint {
  if (count < 0n) throw new CelError(`math.bitShift() negative offset: ${count}`)
  return count
}

const bitFunctions: readonly (readonly [string, (a: bigint, b: bigint) => bigint])[] = [
  ['bitAnd', (a, b) => a & b],
  ['bitOr', (a, b) => a | b],
  ['bitXor', (a, b) => a ^ b],
  ['bitShiftLeft', (a, b) => (shiftOf(b) >= 64n ? 0n : BigInt.asIntN(64, a << b))],
  ['bitShiftRight', (a, b) => (shiftOf(b) >= 64n ? 0n : BigInt.asIntN(64, BigInt.asUintN(64, a) >> b))],
]

function bitsOf(value: CelValue | undefined): bigint {
  return value instanceof Uint ? value.value : intArgument(value)
}

function extreme(values: readonly CelValue[], sign: 1 | -1): CelValue {
  const [first, ...rest] = values.length === 1 && values[0] instanceof CelList ? [...values[0]] : values
  if (first === undefined) throw new CelError('math.@min(list) argument must not be empty')
  return rest.reduce((best, value) => (compareCelValues(value, best) * sign > 0 ? value : best), first)
}

/** The maximum number of arguments to `math.greatest` and `math.least`. */
const extremeArgumentsMax = 8

function extremes(name: string, sign: 1 | -1): readonly Overload[] {
  return Array.from({ length: extremeArgumentsMax }, (_, index) =>
    globalFunction(name, {
      parameters: Array.from({ length: index + 1 }, () => 'dyn').join(', '),
      result: 'dyn',
      run: (...values) => extreme(values, sign),
    }),
  )
}

function absolute(value: CelValue | undefined): CelValue {
  if (typeof value === 'bigint') return checkedInt(value < 0n ? -value : value)
  return value instanceof Uint ? value : Math.abs(doubleOf(value))
}

function signOf(value: CelValue | undefined): CelValue {
  if (typeof value === 'bigint') return value < 0n ? -1n : value > 0n ? 1n : 0n
  if (value instanceof Uint) return new Uint(value.value > 0n ? 1n : 0n)
  return Math.sign(doubleOf(value))
}

const arithmeticOverloads: readonly Overload[] = [
  ...extremes('math.greatest', 1),
  ...extremes('math.least', -1),
  ...doubleFunctions.map(([name, run]) =>
    globalFunction(`math.${name}`, {
      parameters: 'double',
      result: 'double',
      run: (value) => run(doubleOf(value)),
    }),
  ),
  ...doubleTests.map(([name, run]) =>
    globalFunction(`math.${name}`, {
      parameters: 'double',
      result: 'bool',
      run: (value) => run(doubleOf(value)),
    }),
  ),
  ...bitFunctions.flatMap(([name, run]) => [
    globalFunction(`math.${name}`, {
      parameters: 'int, int',
      result: 'int',
      run: (a, b) => run(intArgument(a), intArgument(b)),
    }),
    globalFunction(`math.${name}`, {
      parameters: name.includes('Shift') ? 'uint, int' : 'uint, uint',
      result: 'uint',
      run: (a, b) => new Uint(BigInt.asUintN(64, run(bitsOf(a), bitsOf(b)))),
    }),
  ]),
  globalFunction('math.bitNot', { parameters: 'int', result: 'int', run: (value) => ~intArgument(value) }),
  globalFunction('math.bitNot', {
    parameters: 'uint',
    result: 'uint',
    run: (value) => new Uint(BigInt.asUintN(64, ~bitsOf(value))),
  }),
  ...['int', 'uint', 'double'].flatMap((type) => [
    globalFunction('math.abs', { parameters: type, result: type, run: absolute }),
    globalFunction('math.sign', { parameters: type, result: type, run: signOf }),
  ]),
]

export const amountLibrary: readonly Overload[] = [
  ...semvers,
  ...comparisons(semverType, compareSemver),
  ...arithmeticOverloads,
]

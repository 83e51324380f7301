/**
 * Estimates the worst-case cost and result size of one call or operator, excluding the cost of its arguments.
 * Functions not listed here cost 1, and the size of their result is unknown.
 *
 * Source: cel-go checker/cost.go (functionCost), ext/lists.go, ext/sets.go; k8s.io/apiserver
 * pkg/cel/library/cost.go.
 */
import type { LiteralValue } from './expression.ts'
import { traversal } from './runtime-cost.ts'
import { type CelType, dyn, isUntyped, typeName } from './types.ts'

/** Bounds on the length of a string, or on the number of items in a list or map. */
export interface SizeRange {
  readonly min: number
  /** Infinity if it is unknown. */
  readonly max: number
}

export interface SizedOperand {
  readonly type: CelType
  readonly literal: LiteralValue | undefined
  /** Undefined if nothing bounds it. */
  readonly knownSize: SizeRange | undefined
  readonly size: SizeRange
  /** The size of a list's items. */
  readonly itemSize: SizeRange
}

export interface CallEstimate {
  readonly cost: number
  readonly size?: SizeRange
}

export const unknownSize: SizeRange = { min: 0, max: Infinity }

export function exactly(size: number): SizeRange {
  return { min: size, max: size }
}

/** Multiplies two bounds. Nothing times an unknown amount is nothing. */
export function times(a: number, b: number): number {
  return a === 0 || b === 0 ? 0 : a * b
}

/** The receiver of a method is the first operand. */
type CallRule = (first: SizedOperand, second: SizedOperand, third: SizedOperand) => CallEstimate

const absent: SizedOperand = {
  type: dyn,
  literal: undefined,
  knownSize: undefined,
  size: exactly(0),
  itemSize: exactly(0),
}
const unit: CallEstimate = { cost: 1 }
const isText = ({ kind }: CelType): boolean => kind === 'string' || kind === 'bytes'
const mayBeText = (type: CelType): boolean => isText(type) || isUntyped(type)
const mayBeList = (type: CelType): boolean => type.kind === 'list' || isUntyped(type)
const scanning = ({ size }: SizedOperand, passes = 1): number => traversal(passes * size.max)
const regexCost = (text: SizedOperand, pattern: SizedOperand): number =>
  times(traversal(text.size.max + 1), Math.ceil(pattern.size.max / 4))
const comparisonCost = (a: SizedOperand, b: SizedOperand): number =>
  traversal(Math.min(a.size.max, b.size.max))

/** The value of an integer literal, which is at least 0. */
function countOf({ literal }: SizedOperand, fallback: number): number {
  return typeof literal === 'bigint' ? Math.max(0, Number(literal)) : fallback
}

const equality: CallRule = (a, b) => {
  if (a.type.kind !== 'opaque' || typeName(a.type) !== typeName(b.type)) return { cost: comparisonCost(a, b) }
  if (a.type.name === 'kubernetes.URL') return { cost: traversal(b.knownSize?.max ?? 1) }
  return { cost: a.type.name === 'kubernetes.NamedFormat' ? 7 : 1 }
}

/** If both operands are untyped, the most expensive overload counts. */
const ordering: CallRule = (a, b) => {
  if (!mayBeText(a.type) || !mayBeText(b.type)) return unit
  return { cost: Math.max(comparisonCost(a, b), isText(a.type) || isText(b.type) ? 0 : 1) }
}

const addition: CallRule = (a, b) => {
  const size = { min: a.size.min + b.size.min, max: a.size.max + b.size.max }
  if (mayBeText(a.type) && mayBeText(b.type))
    return { cost: Math.max(traversal(size.max), isText(a.type) || isText(b.type) ? 0 : 1), size }
  return mayBeList(a.type) && mayBeList(b.type) ? { cost: 1, size } : unit
}

const membership: CallRule = (_, { type, size }) => {
  if (!mayBeList(type)) return unit
  return { cost: Math.max(size.max, type.kind === 'list' ? 0 : 1) }
}

const scan: CallRule = (list, wanted) => {
  if (list.type.kind !== 'list') return { cost: scanning(list) }
  // In `[].indexOf('a')`, the argument determines the type of the items.
  const item = list.type.element.kind === 'parameter' ? wanted.type : list.type.element
  return { cost: times(list.size.max, 1 + (isText(item) ? traversal(list.itemSize.max) : 0)) }
}

function replacedLengthMax(text: SizeRange, from: SizeRange, to: SizeRange): number {
  if (from.min === 0) return text.max + times(text.max + 1, to.max)
  return to.max <= from.min ? text.max : times(Math.ceil(text.max / from.min), to.max)
}

function replacedLengthMin(text: SizeRange, from: SizeRange, to: SizeRange): number {
  if (from.max === 0) return text.min + (text.min + 1) * to.min
  return from.max <= to.min ? text.min : Math.ceil(text.min / from.max) * to.min
}

const replacement: CallRule = (text, from, to) => ({
  cost: scanning(text, 2),
  size: {
    min: replacedLengthMin(text.size, from.size, to.size),
    max: replacedLengthMax(text.size, from.size, to.size),
  },
})

const splitting: CallRule = (text, _, { literal }) => {
  const limit = typeof literal === 'bigint' ? Number(literal) : text.size.max
  return { cost: scanning(text, 2), size: { min: 0, max: limit < 0 ? Infinity : limit } }
}

const joining: CallRule = (list, separator) => {
  const length = (bound: keyof SizeRange): number =>
    (list.type.kind === 'list' ? times(list.size[bound], list.itemSize[bound]) : 0) +
    times(Math.max(0, list.size[bound] - 1), separator.size[bound])
  return { cost: traversal(length('max')), size: { min: length('min'), max: length('max') } }
}

/** A call that builds a list costs 11, and `factor` for each item. */
function allocation(factor: number, size: SizeRange): CallEstimate {
  return { cost: 11 + Math.ceil(times(factor, size.max)), size }
}

/** Comparing all pairs. Kubernetes also takes their number for the size of the result. */
export function estimateSorting(size: SizeRange, key: CelType): CallEstimate {
  return allocation(isText(key) || key.kind === 'dyn' ? 2.1 : 2, { min: size.min ** 2, max: size.max ** 2 })
}

const slicing: CallRule = (list, start, end) => {
  const count = countOf(end, list.size.max) - countOf(start, 0)
  return allocation(1, count < 0 || count === Infinity ? unknownSize : exactly(count))
}

const decoding: CallRule = (value) => {
  if (value.type.kind !== 'bytes' && value.type.kind !== 'dyn') return unit
  const cost = Math.max(scanning(value), isUntyped(value.type) ? 1 : 0)
  return { cost, size: { min: Math.floor(value.size.min / 4), max: value.size.max } }
}

const encoding: CallRule = (value) => {
  if (value.type.kind === 'bytes') return unit
  const cost = Math.max(scanning(value), isUntyped(value.type) ? 1 : 0)
  return { cost, size: { min: value.size.min, max: 4 * value.size.max } }
}

const parsingUnlessParsed = ({ type, size }: SizedOperand): number =>
  type.kind === 'opaque' ? 0 : traversal(size.max)

type RuleTable = readonly (readonly [names: string, rule: CallRule])[]

/** A method starts with a dot. */
const basicRules: RuleTable = [
  ['==', equality],
  ['!=', (a, b) => ({ cost: comparisonCost(a, b) })],
  ['< <= > >=', ordering],
  ['+', addition],
  ['in', membership],
  ['.startsWith .endsWith', (_, part) => ({ cost: scanning(part) })],
  ['.contains', (text, part) => ({ cost: times(scanning(text), scanning(part)) })],
  ['.matches', (text, pattern) => ({ cost: regexCost(text, pattern) })],
  [
    '.find .findAll',
    (text, pattern) => ({ cost: regexCost(text, pattern), size: { min: 0, max: text.size.max } }),
  ],
  ['.isSorted .sum .min .max .indexOf .lastIndexOf', scan],
  ['.lowerAscii .upperAscii .substring .trim url', (text) => ({ cost: scanning(text), size: text.size })],
  ['ip isIP cidr isCIDR quantity isQuantity semver isSemver .format', (text) => ({ cost: scanning(text) })],
  ['ip.isCanonical', (text) => ({ cost: scanning(text, 2) })],
  ['.replace', replacement],
  ['.split', splitting],
  ['.join', joining],
  ['sets.contains sets.intersects', (a, b) => ({ cost: 1 + times(a.size.max, b.size.max) })],
  ['sets.equivalent', (a, b) => ({ cost: 1 + 2 * times(a.size.max, b.size.max) })],
]

/** A lenient cluster does not refuse an expression for these costs, which Skedia 0.9.0 did not count. */
const strictRules: RuleTable = [
  ['string', decoding],
  ['bytes', encoding],
  [
    'strings.quote',
    (text) => ({ cost: scanning(text), size: { min: text.size.min + 2, max: 2 * text.size.max + 2 } }),
  ],
  ['.containsIP', (_, address) => ({ cost: 4 + parsingUnlessParsed(address) })],
  ['.containsCIDR', (_, range) => ({ cost: 7 + parsingUnlessParsed(range) })],
  ['.validate', (_, text) => ({ cost: 32 * scanning(text) })],
  ['.slice', slicing],
  ['.flatten', (list, depth) => allocation(depth === absent ? 1 : countOf(depth, Infinity), list.size)],
  ['.reverse', (list) => allocation(1, list.size)],
  ['.distinct', (list) => allocation(2, { min: list.size.min ** 2, max: list.size.max ** 2 })],
  ['.sort', ({ size, type }) => estimateSorting(size, type.kind === 'list' ? type.element : dyn)],
  [
    'lists.range',
    (count) => allocation(1, typeof count.literal === 'bigint' ? exactly(countOf(count, 0)) : unknownSize),
  ],
]

function byName(table: RuleTable): ReadonlyMap<string, CallRule> {
  return new Map(table.flatMap(([names, rule]) => names.split(' ').map((name) => [name, rule] as const)))
}

const lenientRules = byName(basicRules)
const allRules = byName([...basicRules, ...strictRules])

export function estimateCall(
  name: string,
  [first = absent, second = absent, third = absent]: readonly SizedOperand[],
  isLenient: boolean,
): CallEstimate {
  // Nor did it count the most expensive overload of an operator with an untyped operand.
  if (isLenient && /^(in|[+<>]=?)$/.test(name) && (isUntyped(first.type) || isUntyped(second.type)))
    return unit
  return (isLenient ? lenientRules : allRules).get(name)?.(first, second, third) ?? unit
}

/**
 * Estimates the worst-case cost and result size of one call or operator, excluding the cost of its arguments.
 * Functions not listed here cost 1.
 *
 * Source: cel-go checker/cost.go (functionCost); k8s.io/apiserver pkg/cel/library/cost.go.
 */
import type { LiteralValue } from './expression.ts'
import { type CelType, dyn } from './types.ts'

/** An upper bound on a value's size: bytes for a string, items for a list or map. */
export interface Extent {
  readonly size: number
  /** The extent of the given field, or of any item if `field` is omitted. */
  part(field?: string): Extent
}

export interface Estimate {
  readonly cost: number
  readonly extent: Extent
}

export interface Operand extends Estimate {
  readonly type: CelType
  readonly literal: LiteralValue | undefined
}

/** The extent of a computed value. Its items count as empty, because upstream does not track their sizes. */
export function extentOf(size: number): Extent {
  return { size, part: () => extentOf(0) }
}

/** Also used for values of unknown size, which the runtime cost limit covers. */
export const scalar: Extent = extentOf(1)

export function larger(a: Extent, b: Extent): Extent {
  return { size: Math.max(a.size, b.size), part: (field) => larger(a.part(field), b.part(field)) }
}

/** The receiver of a method is the first operand. */
type Rule = (first: Operand, second: Operand, third: Operand) => Partial<Estimate>

const nothing: Operand = { cost: 0, extent: extentOf(0), type: dyn, literal: undefined }
const traversal = (size: number): number => Math.ceil(size * 0.1)
const sizeOf = ({ extent }: Operand): number => extent.size
const isText = ({ kind }: CelType): boolean => kind === 'string' || kind === 'bytes'
const regexCost = (text: Operand, pattern: Operand): number =>
  traversal(sizeOf(text) + 1) * Math.ceil(sizeOf(pattern) / 4)
const comparison = (a: Operand, b: Operand): Partial<Estimate> => ({
  cost: traversal(Math.min(sizeOf(a), sizeOf(b))),
})

const sum: Rule = (a, b) => {
  const size = sizeOf(a) + sizeOf(b)
  if (isText(a.type)) return { cost: traversal(size), extent: extentOf(size) }
  return a.type.kind === 'list' ? { extent: extentOf(size) } : {}
}

const scan: Rule = ({ type, extent }) => {
  if (type.kind !== 'list') return { cost: traversal(extent.size) }
  return { cost: extent.size * (1 + (isText(type.element) ? traversal(extent.part().size) : 0)) }
}

const replacement: Rule = (text, { literal }, next) => {
  const size = sizeOf(text)
  const shortest = typeof literal === 'string' ? literal.length : 0
  const grown = shortest === 0 ? size + (size + 1) * sizeOf(next) : Math.ceil(size / shortest) * sizeOf(next)
  return { cost: traversal(2 * size), extent: extentOf(sizeOf(next) <= shortest ? size : grown) }
}

const joining: Rule = ({ extent }, separator) => {
  const size = extent.size * extent.part().size + Math.max(0, extent.size - 1) * sizeOf(separator)
  return { cost: traversal(size), extent: extentOf(size) }
}

const table: readonly (readonly [names: string, rule: Rule])[] = [
  ['== !=', comparison],
  ['< <= > >=', (a, b) => (isText(a.type) ? comparison(a, b) : {})],
  ['+', sum],
  ['in', (_, list) => (list.type.kind === 'list' ? { cost: sizeOf(list) } : {})],
  ['startsWith endsWith', (_, part) => ({ cost: traversal(sizeOf(part)) })],
  ['contains', (text, part) => ({ cost: traversal(sizeOf(text)) * traversal(sizeOf(part)) })],
  ['matches', (text, pattern) => ({ cost: regexCost(text, pattern) })],
  ['find findAll', (text, pattern) => ({ cost: regexCost(text, pattern), extent: extentOf(sizeOf(text)) })],
  ['isSorted sum min max indexOf lastIndexOf', scan],
  ['lowerAscii upperAscii substring trim', ({ extent }) => ({ cost: traversal(extent.size), extent })],
  [
    'url ip isIP cidr isCIDR quantity isQuantity semver isSemver format',
    (text) => ({ cost: traversal(sizeOf(text)) }),
  ],
  ['ip.isCanonical', (text) => ({ cost: traversal(2 * sizeOf(text)) })],
  ['replace', replacement],
  [
    'split',
    (text, _, { literal }) => ({
      cost: traversal(2 * sizeOf(text)),
      extent: extentOf(typeof literal === 'bigint' && literal >= 0n ? Number(literal) : sizeOf(text)),
    }),
  ],
  ['join', joining],
  ['sets.contains sets.intersects', (a, b) => ({ cost: 1 + sizeOf(a) * sizeOf(b) })],
  ['sets.equivalent', (a, b) => ({ cost: 1 + 2 * sizeOf(a) * sizeOf(b) })],
  ['dyn value orValue', ({ extent }) => ({ extent })],
]
const rules = new Map(table.flatMap(([names, rule]) => names.split(' ').map((name) => [name, rule] as const)))

export function estimateCall(
  name: string,
  [first = nothing, second = nothing, third = nothing]: readonly Operand[],
): Estimate {
  return { cost: 1, extent: scalar, ...rules.get(name)?.(first, second, third) }
}

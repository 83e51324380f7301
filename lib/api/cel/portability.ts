/**
 * Detects constructs that Skedia can evaluate but a release of Kubernetes rejects. Only new expressions are
 * checked, so expressions stored by earlier releases keep working.
 *
 * Source: k8s.io/apiserver pkg/cel/environment/base.go; cel-go cel/validator.go, ext/lists.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import { CelError, type Issue } from './errors.ts'
import type { Expression } from './expression.ts'
import { type CelType, dyn, typeName } from './types.ts'
import { compilePattern } from './library/regex.ts'
import { lookupTable } from '../../platform/encoding/lookup-table.ts'

type Types = ReadonlyMap<Expression, CelType>

/** What decides whether an apiserver accepts a new expression. */
interface Dialect {
  /** 36 for Kubernetes 1.36. */
  readonly minor: number
  /** The functions that this kind of expression has in every release, whatever `firstReleases` says. */
  readonly extensions?: readonly string[] | undefined
}

export const semverFunctions = ['semver', 'isSemver', 'major', 'minor', 'patch']
const listFunctions = ['distinct', 'flatten', 'lists.range', 'reverse', 'slice', 'sort', 'sortBy']
/**
 * The first release that accepts a function in a new expression. That is one release after the function was
 * added, so that a cluster can be rolled back.
 */
const firstReleases: ReadonlyMap<string, number> = new Map([
  ...semverFunctions.map((name) => [name, 34] as const),
  ...listFunctions.map((name) => [name, 35] as const),
  ...['cel.bind', 'jsonpatch.escapeKey'].map((name) => [name, Infinity] as const),
])

const unordered = ['list', 'map', 'object', 'opaque', 'optional', 'type']
const itemKindOf = (type: CelType): string => (type.kind === 'list' ? type.element.kind : type.kind)
const hasOrderedItems = (list: CelType): boolean =>
  list.kind !== 'list' || !unordered.includes(itemKindOf(list))

/** Whether Kubernetes has an overload, for functions where Skedia has more. Methods start with a dot. */
const hasOverload = lookupTable<(first: CelType, count: number) => boolean>({
  '.flatten': (list, count) => count > 1 || ['list', 'dyn', 'parameter'].includes(itemKindOf(list)),
  '.isSorted': hasOrderedItems,
  '.max': hasOrderedItems,
  '.min': hasOrderedItems,
  '.reverse': ({ kind }) => kind !== 'string',
  '.sign': () => false,
  '.sort': hasOrderedItems,
  string: ({ kind }) => kind !== 'type',
})
const conversions = new Set(['bool', 'bytes', 'double', 'duration', 'int', 'string', 'timestamp', 'uint'])
const patternFunctions = new Set(['matches', 'find', 'findAll'])
const inputs = new Set(['object', 'oldObject', 'params', 'self', 'oldSelf'])

/** `types` holds the type of every subexpression. `evaluate` computes a constant subexpression. */
export function portabilityIssues(
  types: Types,
  dialect: Dialect,
  evaluate: (constant: Expression) => unknown,
): readonly Issue[] {
  return [...types.keys()]
    .map((part) => {
      const message =
        nameProblem(part, dialect) ??
        overloadProblem(part, types) ??
        callProblem(part, evaluate) ??
        literalProblem(part, types)
      return message === undefined ? undefined : { message, position: part.position }
    })
    .filter(isDefined)
}

function nameProblem(part: Expression, { minor, extensions = [] }: Dialect): string | undefined {
  if (part.node !== 'call' && part.node !== 'method' && part.node !== 'loop' && part.node !== 'bind')
    return undefined
  const name = part.node === 'bind' ? 'cel.bind' : part.name
  const isMissing =
    name.startsWith('math.') ||
    (part.node === 'loop' && name === 'existsOne' && part.variables.length === 1) ||
    (minor < (firstReleases.get(name) ?? 0) && !extensions.includes(name))
  return isMissing
    ? `undeclared reference to '${part.node === 'bind' ? 'cel' : name}' (in container '')`
    : undefined
}

function overloadProblem(part: Expression, types: Types): string | undefined {
  const typeOf = (operand: Expression): CelType => types.get(operand) ?? dyn
  if (part.node === 'loop' && part.loop === 'sortBy' && unordered.includes(typeOf(part.body).kind))
    return `found no matching overload for 'sortBy' with keys of type '${typeName(typeOf(part.body))}'`
  if (part.node !== 'call' && part.node !== 'method') return undefined
  const args = part.args.map(typeOf)
  const receiver = part.node === 'method' ? typeOf(part.receiver) : undefined
  const [first = dyn, ...rest] = receiver ? [receiver, ...args] : args
  if (hasOverload[`${receiver ? '.' : ''}${part.name}`]?.(first, rest.length + 1) ?? true) return undefined
  const applied = `${receiver ? `${typeName(receiver)}.` : ''}(${args.map(typeName).join(', ')})`
  return `found no matching overload for '${part.name}' applied to '${applied}'`
}

function callProblem(call: Expression, evaluate: (constant: Expression) => unknown): string | undefined {
  if (call.node !== 'call' && call.node !== 'method') return undefined
  const { name, args } = call
  const pattern = args[call.node === 'call' ? 1 : 0]
  const text = args[0]?.node === 'literal' ? args[0].value : undefined
  // Kubernetes refuses a date without a time, which Skedia's evaluator accepts.
  if (name === 'timestamp' && typeof text === 'string' && !text.includes('T'))
    return 'invalid timestamp argument'
  try {
    if (conversions.has(name) && args[0]?.node === 'literal') evaluate(call)
    if (patternFunctions.has(name) && pattern?.node === 'literal' && typeof pattern.value === 'string')
      compilePattern(pattern.value)
    return undefined
  } catch (error) {
    if (error instanceof CelError) return `invalid ${name} argument`
    throw error
  }
}

/** The items of a list or map literal must have one type, and `dyn` counts as a type of its own. */
function literalProblem(literal: Expression, types: Types): string | undefined {
  if (literal.node !== 'list' && literal.node !== 'map') return undefined
  const values = (literal.node === 'list' ? literal.items : literal.entries).map(({ value }) => value)
  const constant = values.find(({ node }) => node === 'literal')
  const hasDyn = values.some((value) => types.get(value)?.kind === 'dyn' && isInput(value))
  return constant && hasDyn ? `expected type '${types.get(constant)?.kind}' but found 'dyn'` : undefined
}

function isInput(part: Expression): boolean {
  if (part.node === 'select' || part.node === 'index') return isInput(part.operand)
  return part.node === 'name' && inputs.has(part.name)
}

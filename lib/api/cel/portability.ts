/**
 * Detects constructs that Skedia can evaluate but a release of Kubernetes rejects. Only new expressions are
 * checked, so expressions stored by earlier releases keep working.
 *
 * Source: k8s.io/apiserver pkg/cel/environment/base.go; cel-go cel/validator.go, ext/lists.go.
 */
import type { FoldedExpression } from './constants.ts'
import { CelError, type Issue } from './errors.ts'
import type { Expression } from './expression.ts'
import { type CelType, dyn, isUntyped, typeName } from './types.ts'
import { succeeds } from './library/arguments.ts'
import { clauseTypes, parseTemplate } from './library/formatting.ts'
import { compilePattern } from './library/regex.ts'
import { runtimeTypeName } from './operations.ts'
import { Uint } from './values.ts'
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
const patternFunctions = new Set(['matches', 'find', 'findAll'])
const inputs = new Set(['object', 'oldObject', 'params', 'self', 'oldSelf'])

function issuesOf(
  { types }: FoldedExpression,
  problemOf: (part: Expression) => string | undefined,
): readonly Issue[] {
  const issues: Issue[] = []
  for (const part of types.keys()) {
    const message = problemOf(part)
    if (message !== undefined) issues.push({ message, position: part.position })
  }
  return issues
}

/** What every cluster refuses in a new expression. */
export function portabilityIssues(plan: FoldedExpression, dialect: Dialect): readonly Issue[] {
  const formats = [...plan.types.keys()]
    .filter((part) => part.node === 'method')
    .filter(({ name }) => name === 'format')
  const formatted = new Set(formats.flatMap(({ args }) => args.flatMap(printedParts)))
  return issuesOf(
    plan,
    (part) =>
      nameProblem(part, dialect) ??
      overloadProblem(part, plan.types) ??
      timeProblem(part, /^[^T]*$/) ??
      (hasLiteralArgument(part) ? constantProblem(part, plan) : undefined) ??
      (formatted.has(part) ? undefined : literalProblem(part, plan.types)),
  )
}

/**
 * The constants and templates that are sure to fail. A lenient cluster accepts most of them with a warning.
 */
export function constantIssues(plan: FoldedExpression): readonly Issue[] {
  return issuesOf(
    plan,
    (part) =>
      constantProblem(part, plan) ??
      matchedTextProblem(part) ??
      timeProblem(part, /z$/) ??
      durationProblem(part) ??
      templateProblem(part, plan.types) ??
      typeVariableProblem(part, plan) ??
      indexProblem(part, plan),
  )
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

/** Kubernetes refuses a date without a time, and lowercase letters. `legacy-calls.ts` accepts both. */
function timeProblem(call: Expression, refused: RegExp): string | undefined {
  const argument = call.node === 'call' && call.name === 'timestamp' ? call.args[0] : undefined
  const isRefused =
    argument?.node === 'literal' && typeof argument.value === 'string' && refused.test(argument.value)
  return isRefused ? 'invalid timestamp argument' : undefined
}

/** cel-go validates the first argument of `matches` as a pattern, even in `matches(text, pattern)`. */
function matchedTextProblem(call: Expression): string | undefined {
  const argument = call.node === 'call' && call.name === 'matches' ? call.args[0] : undefined
  const text = argument?.node === 'literal' ? argument.value : undefined
  return typeof text === 'string' && !succeeds(() => compilePattern(text))
    ? 'invalid matches argument'
    : undefined
}

/** cel-go takes every name whose value is a type for the name of a type. */
function typeVariableProblem(part: Expression, { types, constants }: FoldedExpression): string | undefined {
  const isVariable = part.node === 'name' && types.get(part)?.kind === 'type' && !constants.has(part)
  return isVariable ? `reference to undefined type: ${part.name}` : undefined
}

/** A literal duration must be a string. */
function durationProblem(call: Expression): string | undefined {
  const argument = call.node === 'call' && call.name === 'duration' ? call.args[0] : undefined
  return argument?.node === 'literal' && typeof argument.value !== 'string'
    ? 'invalid duration argument'
    : undefined
}

function indexProblem(part: Expression, { constants }: FoldedExpression): string | undefined {
  const index = part.node === 'index' ? constants.get(part.index) : undefined
  const isInvalid = typeof index === 'object' && !(index instanceof Uint)
  return isInvalid ? `invalid qualifier type: ${runtimeTypeName(index)}` : undefined
}

function hasLiteralArgument(call: Expression): boolean {
  if (call.node !== 'call' && call.node !== 'method') return false
  return call.args[call.node === 'call' && call.name === 'matches' ? 1 : 0]?.node === 'literal'
}

function constantProblem(
  call: Expression,
  { constants, invalidConstants }: FoldedExpression,
): string | undefined {
  if (call.node !== 'call' && call.node !== 'method') return undefined
  const argument = patternFunctions.has(call.name) ? call.args[call.node === 'call' ? 1 : 0] : undefined
  const pattern = argument?.node === 'literal' ? argument.value : argument && constants.get(argument)
  const isInvalid =
    invalidConstants.has(call) || (typeof pattern === 'string' && !succeeds(() => compilePattern(pattern)))
  return isInvalid ? `invalid ${call.name} argument` : undefined
}

/** A literal template must fit a literal list of arguments. */
export function templateProblem(call: Expression, types: Types): string | undefined {
  if (call.node !== 'method' || call.name !== 'format') return undefined
  const template = call.receiver.node === 'literal' ? call.receiver.value : undefined
  const [list] = call.args
  if (typeof template !== 'string' || list?.node !== 'list') return undefined
  try {
    const clauses = parseTemplate(template).filter((part) => typeof part !== 'string')
    for (const [index, { letter }] of clauses.entries()) {
      const argument = list.items[index]?.value
      if (argument === undefined) return `index ${index} out of range`
      const [kinds = [], rule] = clauseTypes[letter] ?? []
      const misfit = printedParts(argument)
        .map((part) => types.get(part) ?? dyn)
        .find((type) => !isUntyped(type) && !kinds.includes(type.kind))
      if (misfit) return `error during formatting: ${rule}, was given ${typeName(misfit)}`
    }
    if (list.items.length === clauses.length) return undefined
    return `too many arguments supplied to string.format (expected ${clauses.length}, got ${list.items.length})`
  } catch (error) {
    if (error instanceof CelError) return error.message
    throw error
  }
}

function printedParts(part: Expression): readonly Expression[] {
  if (part.node === 'list') return [part, ...part.items.flatMap(({ value }) => printedParts(value))]
  return part.node === 'map' ? [part, ...part.entries.flatMap(({ value }) => printedParts(value))] : [part]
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

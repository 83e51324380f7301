/**
 * Detects constructs that Skedia can evaluate but Kubernetes 1.33 rejects. Only new expressions are checked,
 * so expressions stored by earlier releases keep working.
 *
 * Source: k8s.io/apiserver pkg/cel/environment/base.go; cel-go cel/validator.go.
 */
import { CelError, type Issue } from './errors.ts'
import type { Expression } from './expression.ts'
import type { CelType } from './types.ts'
import { compilePattern } from './library/regex.ts'

type Types = ReadonlyMap<Expression, CelType>

/** Extensions of cel-go that Kubernetes does not enable. */
const unavailable = /^math\.\w+$/
const conversions = new Set(['bool', 'bytes', 'double', 'duration', 'int', 'string', 'timestamp', 'uint'])
const patternFunctions = new Set(['matches', 'find', 'findAll'])
const inputs = new Set(['object', 'oldObject', 'params', 'self', 'oldSelf'])

/** `types` holds the type of every subexpression. `evaluate` computes a constant subexpression. */
export function portabilityIssues(
  types: Types,
  evaluate: (constant: Expression) => unknown,
): readonly Issue[] {
  return [...types.keys()].flatMap((part) => {
    const message = callProblem(part, evaluate) ?? literalProblem(part, types)
    return message === undefined ? [] : [{ message, position: part.position }]
  })
}

function callProblem(call: Expression, evaluate: (constant: Expression) => unknown): string | undefined {
  if (call.node === 'bind') return "undeclared reference to 'cel' (in container '')"
  if (call.node !== 'call' && call.node !== 'method') return undefined
  const { name, args } = call
  if (unavailable.test(name)) return `undeclared reference to '${name}' (in container '')`
  const pattern = args[call.node === 'call' ? 1 : 0]
  const text = args[0]?.node === 'literal' ? args[0].value : undefined
  // The evaluator also reads a date without a time.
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

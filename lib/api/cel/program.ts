/**
 * The entry point to Kubernetes' CEL dialect: compile an expression once and evaluate it many times.
 *
 * Evaluation is pure. The caller supplies variables and authorization decisions (`library/authorizer.ts`).
 * Exceeding the cost limit throws `CostError`.
 *
 * Source: k8s.io/apiserver pkg/cel/environment/base.go (libraries), pkg/apis/cel/config.go (limits).
 */
import type { Features } from '../features.ts'
import { type CheckedExpression, checkExpression, type MessageTypes } from './checker.ts'
import { foldConstants } from './constants.ts'
import { estimateCost, type SizeLimits } from './cost-estimate.ts'
import { CompileError, type Issue } from './errors.ts'
import { Evaluator, type Variables } from './evaluator.ts'
import type { Expression } from './expression.ts'
import { withLegacyCalls } from './legacy-calls.ts'
import { kubernetesFunctions } from './library/catalog.ts'
import { parseExpression } from './parser.ts'
import { constantIssues, portabilityIssues } from './portability.ts'
import { CostMeter } from './runtime-cost.ts'
import { type CelType, dyn, isAssignable, isUntyped, typeName } from './types.ts'
import { type CelValue, TypeValue } from './values.ts'

/** The cost limit for one evaluation. */
export const costPerCallMax = 1_000_000
/** The total cost budget for all expressions evaluated for one object. */
export const costPerObjectMax = 10_000_000

export interface PortabilityProblem {
  readonly message: string
  /** Skedia 0.9.0 accepted the expression, so a lenient cluster only warns. */
  readonly isTolerable: boolean
}

export interface CelProgram {
  readonly text: string
  readonly type: CelType
  /** The worst-case cost, given the bounds of the variable. */
  estimateCost(limits: SizeLimits, features: Pick<Features, 'isLenient'>): number
  /** The reason why a release of Kubernetes would reject the expression as a new one, if any. */
  portabilityProblem(features: Pick<Features, 'minor'>): PortabilityProblem | undefined
  /** @throws CelError on a runtime error, CostError if the meter's limit is exceeded */
  evaluate(variables: Variables | ReadonlyMap<string, CelValue>, meter?: CostMeter): CelValue
}

export interface CompileOptions {
  /** The declared variables and their types. */
  readonly variables: ReadonlyMap<string, CelType>
  /** The message types that the expression can construct. Defaults to none. */
  readonly messageTypes?: MessageTypes
  /** The functions that Kubernetes offers only in this kind of expression, or earlier than in others. */
  readonly extensions?: readonly string[]
  /** The allowed result types. Defaults to any type. `dyn` compiles too, but is a portability problem. */
  readonly resultTypes?: readonly CelType[]
  /** Whether Kubernetes accepts a result of type `dyn` in this kind of expression. */
  readonly acceptsUntypedResult?: boolean
}

/** Identifiers that denote types, as in `type(x) == string`. */
const typeNames: ReadonlyMap<string, CelValue> = new Map(
  [
    'bool',
    'int',
    'uint',
    'double',
    'string',
    'bytes',
    'list',
    'map',
    'null_type',
    'optional_type',
    'type',
    'google.protobuf.Timestamp',
    'google.protobuf.Duration',
  ].map((name) => [name, new TypeValue(name)]),
)

function resultRequirement(wanted: readonly CelType[]): string {
  const names = wanted.map(typeName).join(', ')
  return wanted.length === 1 ? `must evaluate to ${names}` : `must evaluate to one of ${names}`
}

/** Adds an issue if the expression is valid, but its type is not allowed. */
function withResultChecked(
  checked: CheckedExpression,
  expression: Expression,
  { resultTypes }: CompileOptions,
): CheckedExpression {
  if (resultTypes === undefined || checked.issues.length > 0) return checked
  const type = checked.types.get(expression) ?? dyn
  if (resultTypes.some((wanted) => isAssignable(wanted, type, new Map()))) return checked
  return { ...checked, issues: [{ message: resultRequirement(resultTypes), position: expression.position }] }
}

/**
 * Policies see untyped objects, so Kubernetes refuses `object.spec.paused` and wants `object.spec.paused ==
 * true`.
 */
function untypedResultProblem(
  type: CelType,
  { resultTypes, acceptsUntypedResult }: CompileOptions,
): PortabilityProblem | undefined {
  if (
    resultTypes === undefined ||
    acceptsUntypedResult === true ||
    !isUntyped(type) ||
    resultTypes.includes(dyn)
  )
    return undefined
  return { message: `${resultRequirement(resultTypes)} but got dyn`, isTolerable: true }
}

/**
 * Parses and type-checks an expression.
 * @throws CompileError on a syntax error, a type error or a disallowed result type
 */
export function compile(text: string, options: CompileOptions): CelProgram {
  const functions = kubernetesFunctions()
  const expression = parseExpression(text, {
    isFunction: (name) => functions.overloads(name, false).length > 0,
    isType: (name) => typeNames.has(name),
  })
  const scope = (name: string): CelType | undefined =>
    options.variables.get(name) ?? (typeNames.has(name) ? { kind: 'type', of: name } : undefined)
  const messageType = options.messageTypes ?? (() => undefined)
  const check = (isExact: boolean): CheckedExpression =>
    withResultChecked(
      checkExpression({ expression, scope, functions, messageType, isExact }),
      expression,
      options,
    )
  const exact = check(true)
  const checked = exact.issues.length === 0 ? exact : check(false)
  if (checked.issues.length > 0) throw new CompileError(text, checked.issues)
  const { types } = checked
  const type = types.get(expression) ?? dyn
  const plan = foldConstants(withLegacyCalls(checked), typeNames)
  const problemOf = (issues: readonly Issue[], isTolerable: boolean): PortabilityProblem | undefined =>
    issues.length === 0
      ? undefined
      : { message: `compilation failed: ${new CompileError(text, issues).message}`, isTolerable }
  return {
    text,
    type,
    estimateCost: (limits, { isLenient }) => estimateCost(expression, { types, limits, isLenient }),
    portabilityProblem: ({ minor }) =>
      problemOf(portabilityIssues(plan, { minor, extensions: options.extensions }), false) ??
      problemOf([...exact.issues, ...constantIssues(plan)], true) ??
      untypedResultProblem(type, options),
    evaluate(variables, meter = new CostMeter(costPerCallMax)) {
      const read = typeof variables === 'function' ? variables : (name: string) => variables.get(name)
      return new Evaluator(plan, meter).run(expression, read)
    },
  }
}

/**
 * The entry point to Kubernetes' CEL dialect: compile an expression once and evaluate it many times.
 *
 * Evaluation is pure. The caller supplies variables and authorization decisions (`library/authorizer.ts`).
 * Exceeding the cost limit throws `CostError`.
 *
 * Source: k8s.io/apiserver pkg/cel/environment/base.go (libraries), pkg/apis/cel/config.go (limits).
 */
import type { Extent } from './call-estimate.ts'
import { checkExpression, type MessageTypes } from './checker.ts'
import { estimateCost } from './cost-estimate.ts'
import { CompileError } from './errors.ts'
import { CostMeter, Evaluator, type Variables } from './evaluator.ts'
import { kubernetesFunctions } from './library/catalog.ts'
import { parseExpression } from './parser.ts'
import { portabilityIssues } from './portability.ts'
import { type CelType, dyn, isAssignable, typeName, typeType } from './types.ts'
import { type CelValue, TypeValue } from './values.ts'

/** The cost limit for one evaluation. */
export const costPerCallMax = 1_000_000
/** The total cost budget for all expressions evaluated for one object. */
export const costPerObjectMax = 10_000_000

export interface Program {
  readonly text: string
  readonly type: CelType
  /** The worst-case cost, given a size bound for all variables. */
  estimateCost(variable: Extent): number
  /** The reason why a release of Kubernetes would reject the expression as a new one, if any. */
  portabilityProblem(release: { readonly minor: number }): string | undefined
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
  /** The allowed result types. Defaults to any type. `dyn` is always allowed. */
  readonly resultTypes?: readonly CelType[]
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

function resultIssue(type: CelType, wanted: readonly CelType[]): string | undefined {
  if (type.kind === 'dyn' || wanted.some((each) => isAssignable(each, type, new Map()))) return undefined
  const [first = dyn] = wanted
  return wanted.length === 1
    ? `must evaluate to ${typeName(first)}`
    : `must evaluate to one of ${wanted.map(typeName).join(', ')}`
}

/**
 * Parses and type-checks an expression.
 * @throws CompileError on a syntax error, a type error or a disallowed result type
 */
export function compile(text: string, options: CompileOptions): Program {
  const functions = kubernetesFunctions()
  const expression = parseExpression(text, {
    isFunction: (name) => functions.overloads(name, false).length > 0,
    isType: (name) => typeNames.has(name),
  })
  const scope = (name: string): CelType | undefined =>
    options.variables.get(name) ?? (typeNames.has(name) ? typeType : undefined)
  const messageType = options.messageTypes ?? (() => undefined)
  const inferred = checkExpression({ text, expression, scope, functions, messageType })
  const type = inferred.get(expression) ?? dyn
  const issue = options.resultTypes === undefined ? undefined : resultIssue(type, options.resultTypes)
  if (issue !== undefined) throw new CompileError(text, [{ message: issue, position: expression.position }])
  return {
    text,
    type,
    estimateCost: (variable) => estimateCost(expression, inferred, variable),
    portabilityProblem({ minor }) {
      const issues = portabilityIssues(inferred, { minor, extensions: options.extensions }, (constant) =>
        new Evaluator({ functions, meter: new CostMeter(Infinity) }).run(constant, () => undefined),
      )
      return issues.length === 0 ? undefined : `compilation failed: ${new CompileError(text, issues).message}`
    },
    evaluate(variables, meter = new CostMeter(costPerCallMax)) {
      const read = typeof variables === 'function' ? variables : (name: string) => variables.get(name)
      const evaluator = new Evaluator({ functions, meter })
      return evaluator.run(expression, (name) => typeNames.get(name) ?? read(name))
    },
  }
}

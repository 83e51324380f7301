/**
 * CEL as Kubernetes speaks it: compile an expression once, evaluate it with variables.
 *
 * Pure: variables are handed in, and so are the answers of an authorizer (`library/authorizer.ts`). An
 * evaluation that costs more than its meter allows ends with a `CostError`.
 * Source: k8s.io/apiserver pkg/cel/environment/base.go (which libraries), pkg/apis/cel/config.go (the
 * limits).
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

/** What one evaluation may cost. */
export const costPerCallMax = 1_000_000
/** What all expressions about one object may cost together. */
export const costPerObjectMax = 10_000_000

export interface Program {
  readonly text: string
  readonly type: CelType
  /** The most that an evaluation can cost when every variable has this extent. */
  estimateCost(variable: Extent): number
  /** Why Kubernetes would refuse to store the expression, if it would. */
  portabilityProblem(): string | undefined
  /**
   * The value for these variables.
   * @throws CelError when it has none, CostError when it costs more than the meter allows
   */
  evaluate(variables: Variables | ReadonlyMap<string, CelValue>, meter?: CostMeter): CelValue
}

export interface CompileOptions {
  /** The variables that the expression may name, with their types. */
  readonly variables: ReadonlyMap<string, CelType>
  /** Types of messages that the expression may make, by name; none where absent. */
  readonly messageTypes?: MessageTypes
  /** Types that the result may have; any where absent. `dyn` is always one. */
  readonly resultTypes?: readonly CelType[]
}

/** Names that stand for types: `type(x) == string`. */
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
 * Reads and checks an expression.
 * @throws CompileError for bad syntax, for types that cannot work, and for a result of another type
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
    portabilityProblem() {
      const issues = portabilityIssues(inferred, (constant) =>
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

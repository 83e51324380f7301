/** What is compared for each expression, and Skedia's side of the comparison. */
import { compiledRules } from '../../../lib/api/apiextensions/rules.ts'
import { CelError, CostError } from '../../../lib/api/cel/errors.ts'
import { CostMeter } from '../../../lib/api/cel/runtime-cost.ts'
import { costPerCallMax } from '../../../lib/api/cel/program.ts'
import { schemaLimits } from '../../../lib/api/cel/schema-extent.ts'
import { schemaType } from '../../../lib/api/cel/schema-type.ts'
import { fromJson } from '../../../lib/api/cel/values.ts'
import { resolveFeatures } from '../../../lib/api/features.ts'
import type { RuleSubject } from './subjects.ts'

export interface CelMeasurement {
  readonly expression: string
  /**
   * `=` and the value, `error`, `cost limit`, or `refused` if it does not compile. Absent if it was not run.
   */
  readonly result?: string | undefined
  /** The estimated cost, up to `estimateMax`. */
  readonly estimate?: number | undefined
  /** The cost of an evaluation that gave a value, up to `measuredCostMax`. */
  readonly cost?: number | undefined
  /** Explains an error or a refusal. It is not compared. */
  readonly message?: string | undefined
}

/** One line of a recording. */
export interface MeasuredBatch extends RuleSubject {
  readonly measurements: readonly CelMeasurement[]
}

/** Above this, kube-apiserver says only that the limit is exceeded "more than 100x". */
export const estimateMax = 1e9
export const measuredCostMax = 15_000

/** The first release that accepts the list functions. It has the same CEL libraries as 1.34. */
const features = resolveFeatures({ version: '1.35' })

/** A rule that fails with the expression's value in its error message. */
export function revealingRule(expression: string): string {
  return `{'': true}[${expression}]`
}

export function resultOfError(message: string): Pick<CelMeasurement, 'result' | 'message'> {
  if (/actual cost limit exceeded|out of cost budget/.test(message)) return { result: 'cost limit' }
  const prefix = 'no such key: '
  return message.startsWith(`${prefix}=`)
    ? { result: message.slice(prefix.length) }
    : { result: 'error', message }
}

export function measureSkedia({ schema, value }: RuleSubject, expression: string): CelMeasurement {
  const ruled = { ...schema, 'x-kubernetes-validations': [{ rule: revealingRule(expression) }] }
  const [compiled] = compiledRules(ruled, false)
  const program = compiled?.program
  const problem = compiled?.problem ?? program?.portabilityProblem(features)?.message
  if (program === undefined || problem !== undefined)
    return { expression, result: 'refused', message: problem }
  const estimate = Math.min(
    program.estimateCost(schemaLimits(schema, false, features), features),
    estimateMax,
  )
  if (value === undefined) return { expression, estimate }
  const meter = new CostMeter(costPerCallMax)
  try {
    program.evaluate(new Map([['self', fromJson(value, schemaType(schema))]]), meter)
  } catch (error) {
    if (!(error instanceof CelError || error instanceof CostError)) throw error
    const outcome = resultOfError(error.message)
    const cost = outcome.result?.startsWith('=') ? Math.min(meter.spent, measuredCostMax) : undefined
    return { expression, estimate, cost, ...outcome }
  }
  throw new Error(`the rule for ${expression} did not fail`)
}

/** kube-apiserver rounds the factor by which an estimate exceeds its limit, to six decimals or to one. */
function isSameEstimate(recorded: number | undefined, own: number | undefined): boolean {
  if (recorded === undefined || own === undefined) return recorded === own
  return Math.abs(recorded - own) <= (recorded < 7_500_000 ? Math.floor(recorded / 500_000) : 500_000)
}

/**
 * The defects of Kubernetes that Skedia does not copy. In each, an evaluation that should give a value fails.
 */
const upstreamDefects: readonly (readonly [name: string, error: RegExp, expression: RegExp])[] = [
  ['adding lists of lists, if the first has a schema', /^invalid data, expected an array/, /self\.grid/],
  [
    'a conditional whose value is an optional of an optional or of an address',
    /^unsupported conversion to ref\.Val|^'no such overload: (hasValue|unwrapOpt)|^cannot initialize optional (entry|list element)/,
    /optional|\?/,
  ],
  [
    'a list of doubles in an optional from a conditional or optMap, whose whole numbers become ints',
    /^'no such overload/,
    /optional\.\w+\(self\.ratios\)/,
  ],
  [
    'converting an item of an untyped list or optional after a generic function',
    /^'no such overload: \w+\(\w+\)/,
    /dyn\(.*\)\)\.(distinct|reverse|slice|first|last|unwrapOpt|value)\(|unwrap\(dyn/,
  ],
]

export function upstreamDefectOf({ message = '', expression }: CelMeasurement): string | undefined {
  return upstreamDefects.find(([, error, form]) => error.test(message) && form.test(expression))?.[0]
}

/** Names the first aspect in which two measurements differ. */
export function differingAspect(recorded: CelMeasurement, own: CelMeasurement): string | undefined {
  if (recorded.result !== own.result) return 'result'
  if (!isSameEstimate(recorded.estimate, own.estimate)) return 'estimate'
  return recorded.cost === own.cost ? undefined : 'cost'
}

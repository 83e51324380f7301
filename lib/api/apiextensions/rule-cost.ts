/**
 * Enforces the static CEL cost limits, per rule and per schema. The cost of a rule is its worst case times
 * the number of values that it can apply to.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go.
 */
import { times } from '../cel/call-estimate.ts'
import { occurrencesMax, schemaLimits } from '../cel/schema-extent.ts'
import type { Features } from '../features.ts'
import { collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField } from '../meta/field-error.ts'
import type { CrdSchema, SchemaLocation } from './json-schema.ts'
import { compiledRules } from './rules.ts'

const expressionCostMax = 10_000_000
const schemaCostMax = 100_000_000
/** How many of the most expensive expressions to report when the total exceeds the limit. */
const reportedMax = 4

interface ExpressionCost {
  readonly path: string
  readonly field: 'rule' | 'messageExpression'
  readonly cost: number
}

/**
 * Checks the rules of the given parts of a schema. A cost is tolerable if it exceeds the limit only in
 * Kubernetes' estimate, and not in the lenient one.
 */
export function costProblems(
  parts: readonly (readonly [CrdSchema, SchemaLocation])[],
  rootPath: string,
  { minor }: Features,
): FieldErrors {
  const problemsIf = (isLenient: boolean): FieldErrors =>
    excesses(
      parts.flatMap(([schema, location]) => ruleCosts(schema, location, { minor, isLenient })),
      rootPath,
    )
  const problems = problemsIf(false)
  const isTolerable = problems.length > 0 && problemsIf(true).length === 0
  return problems.map((problem) => ({ ...problem, isTolerable }))
}

/** The worst-case costs of a schema's own expressions, excluding its descendants. */
function ruleCosts(
  schema: CrdSchema,
  location: SchemaLocation,
  settings: Pick<Features, 'minor' | 'isLenient'>,
): readonly ExpressionCost[] {
  const isRoot = location.level === 'root'
  const limits = schemaLimits(schema, isRoot, settings)
  const occurrences = Number.isFinite(location.occurrences)
    ? location.occurrences
    : occurrencesMax(schema, settings)
  return compiledRules(schema, isRoot).flatMap(({ program, message }, index): readonly ExpressionCost[] => {
    const path = `${location.path}.x-kubernetes-validations[${index}]`
    return [
      { path, field: 'rule', cost: times(program?.estimateCost(limits, settings) ?? 0, occurrences) },
      { path, field: 'messageExpression', cost: message?.estimateCost(limits, settings) ?? 0 },
    ]
  })
}

function excesses(costs: readonly ExpressionCost[], rootPath: string): FieldErrors {
  const single = costs
    .filter(({ cost }) => cost > expressionCostMax)
    .map(({ path, field, cost }) =>
      forbiddenField(`${path}.${field}`, excess(`estimated ${field} cost`, cost / expressionCostMax)),
    )
  const total = costs.reduce((sum, { cost }) => sum + cost, 0)
  if (total <= schemaCostMax) return single
  const mostExpensive = costs
    .filter(({ cost }) => cost >= schemaCostMax / 100)
    .sort((a, b) => (a.cost === b.cost ? 0 : b.cost - a.cost))
    .slice(0, reportedMax)
  return collect(
    single,
    mostExpensive.map(({ path, field }) =>
      forbiddenField(
        `${path}.${field}`,
        'contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema',
      ),
    ),
    forbiddenField(
      rootPath,
      excess(
        'x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema',
        total / schemaCostMax,
      ),
    ),
  )
}

function excess(what: string, factor: number): string {
  const times = factor > 100 ? 'more than 100' : factor.toFixed(factor < 1.5 ? 6 : 1)
  return `${what} exceeds budget by factor of ${times}x (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)`
}

/**
 * Computes the subexpressions that cel-go folds when it builds a program: type names, and the lists, maps and
 * conversions whose operands are all constant.
 *
 * Source: cel-go interpreter/decorators.go (decOptimize).
 */
import type { CheckedExpression } from './checker.ts'
import { CelError } from './errors.ts'
import { type EvaluationPlan, Evaluator } from './evaluator.ts'
import type { Expression } from './expression.ts'
import { CostMeter } from './runtime-cost.ts'
import { CelList, type CelValue } from './values.ts'

export interface FoldedExpression extends EvaluationPlan {
  /** The conversions of a constant that fail. Kubernetes refuses an expression that has one. */
  readonly invalidConstants: ReadonlyMap<Expression, CelError>
}

const conversions = new Set('bool bytes double duration dyn int string timestamp type uint'.split(' '))

/** Returns undefined for an expression that is never folded. */
function operandsOf(expression: Expression): readonly Expression[] | undefined {
  if (expression.node === 'list') return expression.items.map(({ value }) => value)
  if (expression.node === 'map') return expression.entries.flatMap(({ key, value }) => [key, value])
  return expression.node === 'call' && conversions.has(expression.name) ? expression.args : undefined
}

export function foldConstants(
  checked: CheckedExpression,
  typeNames: ReadonlyMap<string, CelValue>,
): FoldedExpression {
  const constants = new Map<Expression, CelValue>()
  const invalidConstants = new Map<Expression, CelError>()
  const plan = { ...checked, constants, invalidConstants }
  const evaluator = new Evaluator(plan, new CostMeter(Infinity))
  const isConstant = (part: Expression): boolean => part.node === 'literal' || constants.has(part)
  // The checker lists the operands of an expression before the expression itself.
  for (const [part, { kind }] of checked.types) {
    const typeValue = part.node === 'name' && kind === 'type' ? typeNames.get(part.name) : undefined
    if (typeValue !== undefined) constants.set(part, typeValue)
    if (part.node === 'binary' && part.operator === 'in' && checked.types.get(part.right)?.kind === 'list') {
      const list = constants.get(part.right)
      if (list instanceof CelList && list.size === 0) constants.set(part, false)
    }
    if (operandsOf(part)?.every(isConstant) !== true) continue
    try {
      constants.set(
        part,
        evaluator.run(part, () => undefined),
      )
    } catch (error) {
      if (!(error instanceof CelError)) throw error
      invalidConstants.set(part, error)
    }
  }
  return plan
}

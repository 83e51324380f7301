/**
 * Statically estimates an expression's worst-case cost. It assumes that every loop runs over the largest
 * allowed list and that every conditional takes the more expensive branch.
 *
 * The costs match upstream, so any CRD that it accepts is accepted here. Where upstream treats an unknown
 * size as infinite, as in `string(1) + 'a'`, this estimate stays finite.
 *
 * Source: cel-go checker/cost.go.
 */
import { type Estimate, estimateCall, type Extent, extentOf, larger, scalar } from './call-estimate.ts'
import { listCost, mapCost, messageCost, sizeOf } from './evaluator.ts'
import type { Expression, Item, Loop, LoopKind } from './expression.ts'
import { type CelType, dyn } from './types.ts'

type Extents = (name: string) => Extent

/** The overhead of each macro's expansion in cel-go: a fixed cost and a cost per iteration. */
const loopCosts: Readonly<Record<LoopKind, readonly [once: number, round: number]>> = {
  all: [1, 3],
  exists: [1, 4],
  exists_one: [2, 2],
  map: [11, 12],
  filter: [11, 13],
  sortBy: [32, 12],
  transformList: [11, 12],
  transformMap: [31, 3],
  transformMapEntry: [31, 2],
}

/** `inferred` holds the type of every subexpression. `variable` bounds the size of all variables. */
export function estimateCost(
  expression: Expression,
  inferred: ReadonlyMap<Expression, CelType>,
  variable: Extent,
): number {
  return new Estimator(inferred, () => variable).of(expression).cost
}

class Estimator {
  readonly #inferred: ReadonlyMap<Expression, CelType>
  readonly #extents: Extents

  constructor(inferred: ReadonlyMap<Expression, CelType>, extents: Extents) {
    this.#inferred = inferred
    this.#extents = extents
  }

  of(expression: Expression): Estimate {
    switch (expression.node) {
      case 'literal':
        return { cost: 0, extent: extentOf(sizeOf(expression.value)) }
      case 'name':
        return { cost: 1, extent: this.#extents(expression.name) }
      case 'select': {
        const { cost, extent } = this.of(expression.operand)
        const isFree =
          !expression.isOptional && !['map', 'object'].includes(this.#typeOf(expression.operand).kind)
        return { cost: cost + (isFree ? 0 : 1), extent: extent.part(expression.field) }
      }
      case 'has':
        return { cost: this.of(expression.operand).cost, extent: scalar }
      case 'index': {
        const { cost, extent } = this.of(expression.operand)
        return { cost: cost + 1 + this.of(expression.index).cost, extent: extent.part() }
      }
      case 'unary':
        return this.#call(expression.operator, [expression.operand])
      case 'binary':
        return this.#call(expression.operator, [expression.left, expression.right])
      case 'logical':
        return { cost: this.of(expression.left).cost + this.of(expression.right).cost, extent: scalar }
      case 'conditional': {
        const a = this.of(expression.whenTrue)
        const b = this.of(expression.whenFalse)
        return {
          cost: this.of(expression.condition).cost + Math.max(a.cost, b.cost),
          extent: larger(a.extent, b.extent),
        }
      }
      case 'call':
        return this.#call(expression.name, expression.args)
      case 'method':
        return this.#call(expression.name, [expression.receiver, ...expression.args])
      case 'list':
        return this.#literal(listCost, expression.items)
      case 'map':
        return this.#literal(
          mapCost + totalOf(expression.entries.map(({ key }) => this.of(key))),
          expression.entries,
        )
      case 'message':
        return this.#literal(messageCost, expression.fields)
      case 'loop':
        return this.#loop(expression)
      case 'bind':
      case 'optionalMap': {
        const value = this.of(expression.node === 'bind' ? expression.value : expression.operand)
        const { cost, extent } = this.#with(expression.variable, value.extent).of(expression.body)
        return { cost: listCost + value.cost + cost, extent }
      }
    }
  }

  #typeOf(expression: Expression): CelType {
    return this.#inferred.get(expression) ?? dyn
  }

  #with(variable: string, extent: Extent): Estimator {
    return new Estimator(this.#inferred, (name) => (name === variable ? extent : this.#extents(name)))
  }

  #call(name: string, args: readonly Expression[]): Estimate {
    const operands = args.map((arg) => ({
      ...this.of(arg),
      type: this.#typeOf(arg),
      literal: arg.node === 'literal' ? arg.value : undefined,
    }))
    const { cost, extent } = estimateCall(name, operands)
    return { cost: cost + totalOf(operands), extent }
  }

  #literal(baseCost: number, items: readonly Item[]): Estimate {
    const values = items.map(({ value }) => this.of(value))
    return { cost: baseCost + totalOf(values), extent: extentOf(items.length) }
  }

  #loop({ loop, range, variables: [first = '', second], filter, body }: Loop): Estimate {
    const { cost, extent } = this.of(range)
    // A schema cannot bound the keys of a map, so they count as empty.
    const key = extentOf(0)
    const item = second === undefined && this.#typeOf(range).kind === 'map' ? key : extent.part()
    const inner = this.#with(first, key).#with(second ?? first, item)
    const step = inner.of(body)
    const [once, perItem] = loopCosts[loop]
    // cel-go charges a sort for every pair of items.
    const round = perItem + (loop === 'sortBy' ? 2 * extent.size : 0)
    return {
      cost: cost + once + extent.size * (round + step.cost + (filter ? inner.of(filter).cost : 0)),
      extent: loop === 'all' || loop.startsWith('exists') ? scalar : extentOf(extent.size),
    }
  }
}

function totalOf(estimates: readonly Estimate[]): number {
  return estimates.reduce((total, { cost }) => total + cost, 0)
}

/**
 * Statically estimates an expression's worst-case cost. It assumes that every loop runs over the largest
 * allowed list and that every conditional takes the more expensive branch.
 *
 * The estimate decides whether a CustomResourceDefinition is accepted, so it must equal Kubernetes' even
 * where that one is too high or too low. A value of unknown size, such as `string(1)`, counts as infinitely
 * large.
 *
 * Source: cel-go checker/cost.go, parser/macro.go; apiextensions-apiserver
 * pkg/apiserver/schema/cel/compilation.go.
 */
import {
  estimateCall,
  estimateSorting,
  exactly,
  type SizedOperand,
  type SizeRange,
  times,
  unknownSize,
} from './call-estimate.ts'
import type { MapEntry, Expression, ExpressionItem, Loop, LoopKind } from './expression.ts'
import { listCost, mapCost, messageCost, celSizeOf } from './runtime-cost.ts'
import { type CelType, dyn } from './types.ts'
import { ValuePath } from './value-path.ts'

/** The greatest size of the value at a path below the variable, if it is known. `@items` selects any item. */
export type SizeLimits = (path: readonly string[]) => number | undefined

export interface EstimateInputs {
  /** The type of every subexpression. */
  readonly types: ReadonlyMap<Expression, CelType>
  readonly limits: SizeLimits
  /** Counts only what is certain to be expensive: a value of unknown size is taken to be empty. */
  readonly isLenient: boolean
}

/** The sizes of the keys and values of a literal, or of a list that a macro builds. */
interface EntrySizes {
  readonly isList: boolean
  readonly key: SizeRange
  readonly value: SizeRange
}

interface Estimate {
  readonly cost: number
  readonly type: CelType
  readonly path: ValuePath
  /** Set if the expression determines it, and otherwise when it is first found by the path. */
  size?: SizeRange | undefined
  /** The size of what a variable was bound to, which counts only if its path and type tell nothing. */
  readonly boundSize?: SizeRange | undefined
  readonly entries?: EntrySizes | undefined
}

type Finding = Omit<Estimate, 'type' | 'path'> & { readonly path?: ValuePath }
type Binding = Pick<Estimate, 'path' | 'boundSize' | 'entries'>

/** The overhead of each macro's expansion in cel-go: a fixed cost and a cost per iteration. */
const loopCosts: Readonly<Record<LoopKind, readonly [once: number, round: number]>> = {
  all: [1, 3],
  exists: [1, 4],
  exists_one: [2, 2],
  map: [11, 12],
  filter: [11, 13],
  sortBy: [23, 12],
  transformList: [11, 12],
  transformMap: [31, 3],
  transformMapEntry: [31, 2],
}

const scalarKinds = new Set(['bool', 'int', 'uint', 'double', 'timestamp', 'duration'])

export function estimateCost(expression: Expression, inputs: EstimateInputs): number {
  return new Estimator(inputs, new Map()).of(expression).cost
}

class Estimator {
  readonly #inputs: EstimateInputs
  readonly #variables: ReadonlyMap<string, Binding>

  constructor(inputs: EstimateInputs, variables: ReadonlyMap<string, Binding>) {
    this.#inputs = inputs
    this.#variables = variables
  }

  of(expression: Expression): Estimate {
    return {
      type: this.#inputs.types.get(expression) ?? dyn,
      path: ValuePath.none,
      ...this.#find(expression),
    }
  }

  #find(expression: Expression): Finding {
    switch (expression.node) {
      case 'literal':
        return { cost: 0, size: exactly(celSizeOf(expression.value)) }
      case 'name':
        return {
          cost: 1,
          path: ValuePath.none.child(expression.name),
          ...this.#variables.get(expression.name),
        }
      case 'select': {
        const operand = this.of(expression.operand)
        if (expression.isOptional) return { cost: operand.cost + 1 }
        const isCharged = operand.type.kind === 'map' || operand.type.kind === 'object'
        return { cost: operand.cost + (isCharged ? 1 : 0), path: this.#child(operand, expression.field) }
      }
      case 'has':
        return { cost: this.of(expression.operand).cost }
      case 'index':
        return this.#index(expression)
      case 'unary':
        return this.#call(expression.operator, undefined, [expression.operand])
      case 'binary':
        return this.#call(expression.operator, undefined, [expression.left, expression.right])
      case 'logical':
        return { cost: this.#sized(expression.left).cost + this.#sized(expression.right).cost }
      case 'conditional':
        return this.#conditional(expression)
      case 'call':
        return this.#call(expression.name, undefined, expression.args)
      case 'method':
        return this.#call(`.${expression.name}`, expression.receiver, expression.args)
      case 'list':
        return this.#list(expression.items)
      case 'map':
        return this.#map(expression.entries)
      case 'message':
        return { cost: messageCost + totalOf(expression.fields.map(({ value }) => this.of(value))) }
      case 'loop':
        return expression.loop === 'sortBy'
          ? this.#sortBy(expression)
          : this.#loop(expression, this.of(expression.range))
      case 'bind': {
        const value = this.#sized(expression.value)
        const body = this.#with(expression.variable, this.#bindingTo(value)).#sized(expression.body)
        return { cost: listCost + value.cost + body.cost, size: this.#knownSize(body), entries: body.entries }
      }
      case 'optionalMap':
        return this.#optionalMap(expression)
    }
  }

  /** Estimates an operand, and looks up its size before the next operand can change its path. */
  #sized(expression: Expression): Estimate {
    const estimate = this.of(expression)
    this.#knownSize(estimate)
    return estimate
  }

  #knownSize(estimate: Estimate): SizeRange | undefined {
    estimate.size ??= this.#sizeAt(estimate.path.segments)
    return estimate.size ?? (isScalar(estimate.type) ? exactly(1) : estimate.boundSize)
  }

  #sizeAt(segments: readonly string[]): SizeRange | undefined {
    const max = segments.length === 0 ? undefined : this.#inputs.limits(segments.slice(1))
    return max === undefined ? undefined : { min: 0, max }
  }

  #orUnknown(size: SizeRange | undefined): SizeRange {
    return size ?? (this.#inputs.isLenient ? exactly(0) : unknownSize)
  }

  #size(estimate: Estimate): SizeRange {
    return this.#orUnknown(this.#knownSize(estimate))
  }

  /**
   * The first segment of a path is taken to be the variable. A part of a computed value has no other segment,
   * and so has the size of the variable itself, except in a lenient estimate.
   */
  #child({ path }: Estimate, segment: string): ValuePath {
    return this.#inputs.isLenient && path.segments.length === 0
      ? path
      : path.child(segment, this.#inputs.isLenient)
  }

  #with(name: string, binding: Binding): Estimator {
    return new Estimator(this.#inputs, new Map([...this.#variables, [name, binding]]))
  }

  #bindingTo(value: Estimate): Binding {
    return { path: value.path, boundSize: this.#knownSize(value), entries: value.entries }
  }

  #index(expression: Expression & { readonly node: 'index' }): Finding {
    const operand = this.#sized(expression.operand)
    const cost = operand.cost + 1 + this.#sized(expression.index).cost
    if (expression.isOptional || operand.type.kind === 'optional') return { cost }
    const path = this.#child(operand, '@items')
    return { cost, path, size: this.#entrySize(operand, 'value') ?? this.#sizeAt(path.segments) }
  }

  #entrySize({ entries }: Estimate, part: 'key' | 'value'): SizeRange | undefined {
    return this.#inputs.isLenient ? undefined : entries?.[part]
  }

  #conditional(expression: Expression & { readonly node: 'conditional' }): Finding {
    const condition = this.#sized(expression.condition)
    const whenTrue = this.#sized(expression.whenTrue)
    const whenFalse = this.#sized(expression.whenFalse)
    return {
      cost: condition.cost + Math.max(whenTrue.cost, whenFalse.cost),
      size: union([this.#size(whenTrue), this.#size(whenFalse)]),
      entries: eitherEntries(whenTrue.entries, whenFalse.entries),
    }
  }

  #call(name: string, receiver: Expression | undefined, args: readonly Expression[]): Finding {
    // The order matters to paths: the receiver is estimated last.
    const rest = args.map((arg) => this.#sized(arg))
    const estimates = receiver ? [this.#sized(receiver), ...rest] : rest
    const [first, second] = estimates
    if (name === 'dyn' && first)
      return { cost: first.cost + 1, size: this.#knownSize(first), entries: first.entries }
    const parts = receiver ? [receiver, ...args] : args
    const operands = estimates.map((estimate, index) => this.#operand(estimate, parts[index]))
    const { cost, size } = estimateCall(name, operands, this.#inputs.isLenient)
    const entries = name === '+' ? eitherEntries(first?.entries, second?.entries) : undefined
    return { cost: cost + totalOf(estimates), size, entries }
  }

  #operand(estimate: Estimate, expression: Expression | undefined): SizedOperand {
    const { segments } = estimate.path
    const hasItems = estimate.type.kind === 'list' && segments.length > 0
    return {
      type: estimate.type,
      literal: expression?.node === 'literal' ? expression.value : undefined,
      knownSize: this.#knownSize(estimate),
      size: this.#size(estimate),
      itemSize: this.#orUnknown(hasItems ? this.#sizeAt([...segments, '@items']) : undefined),
    }
  }

  #sizeOfAny(estimates: readonly Estimate[]): SizeRange {
    return estimates.length === 0 ? exactly(0) : union(estimates.map((estimate) => this.#size(estimate)))
  }

  #list(items: readonly ExpressionItem[]): Finding {
    const values = items.map(({ value }) => this.#sized(value))
    return {
      cost: listCost + totalOf(values),
      size: exactly(items.length),
      entries: { isList: true, key: exactly(1), value: this.#sizeOfAny(values) },
    }
  }

  #map(entries: readonly MapEntry[]): Finding {
    const keys: Estimate[] = []
    const values: Estimate[] = []
    for (const entry of entries) {
      const key = this.of(entry.key)
      values.push(this.#sized(entry.value))
      this.#knownSize(key)
      keys.push(key)
    }
    return {
      cost: mapCost + totalOf(keys) + totalOf(values),
      size: exactly(entries.length),
      entries: { isList: false, key: this.#sizeOfAny(keys), value: this.#sizeOfAny(values) },
    }
  }

  #loopScope({ variables: [first = '', second] }: Loop, range: Estimate): Estimator {
    const isList = range.entries?.isList ?? range.type.kind === 'list'
    const key = (): Binding => ({
      path: this.#child(range, isList ? '@indices' : '@keys'),
      boundSize: this.#entrySize(range, 'key'),
    })
    const value = (): Binding => ({
      path: this.#child(range, '@items'),
      boundSize: this.#entrySize(range, 'value'),
    })
    if (second === undefined) return this.#with(first, isList ? value() : key())
    return this.#with(first, key()).#with(second, value())
  }

  #loop(loop: Loop, range: Estimate): Finding {
    const inner = this.#loopScope(loop, range)
    const filterCost = loop.filter ? inner.#sized(loop.filter).cost : 0
    const body = inner.#sized(loop.body)
    const [variable = ''] = loop.variables
    const item = loop.loop === 'filter' ? inner.#variable(variable, range) : body
    const itemSize = union([exactly(0), this.#size(item)])
    const size = this.#size(range)
    const [once, round] = loopCosts[loop.loop]
    const cost = range.cost + once + times(size.max, round + filterCost + body.cost)
    if (loop.loop === 'all' || loop.loop.startsWith('exists')) return { cost, size: exactly(1) }
    if (loop.loop.startsWith('transformMap')) return { cost, size }
    return { cost, size, entries: { isList: true, key: exactly(1), value: itemSize } }
  }

  /** The variable of a loop with one variable. */
  #variable(name: string, { type }: Estimate): Estimate {
    const variableType = type.kind === 'list' ? type.element : type.kind === 'map' ? type.key : dyn
    return { cost: 1, type: variableType, path: ValuePath.none, ...this.#variables.get(name) }
  }

  /** The list is bound to a variable, mapped to its keys, and then sorted. */
  #sortBy(loop: Loop): Finding {
    const list = this.#sized(loop.range)
    const keys = this.#loop(loop, { cost: list.cost, type: list.type, ...this.#bindingTo(list) })
    const sorting = estimateSorting(this.#orUnknown(keys.size), this.#inputs.types.get(loop.body) ?? dyn)
    if (this.#inputs.isLenient) return { cost: keys.cost + 2 * this.#size(list).max ** 2, size: keys.size }
    return { cost: keys.cost + sorting.cost, size: sorting.size }
  }

  /** `a.optMap(x, b)` is `a.hasValue() ? optional.of(cel.bind(x, a.value(), b)) : optional.none()`. */
  #optionalMap({ operand, variable, body, isFlat }: Expression & { readonly node: 'optionalMap' }): Finding {
    const { cost } = this.#sized(operand)
    const mapped = this.#with(variable, { path: ValuePath.none }).#sized(body)
    if (this.#inputs.isLenient) return { cost: cost + listCost + mapped.cost }
    const size = isFlat && isScalar(mapped.type) ? union([this.#size(mapped), exactly(1)]) : undefined
    return { cost: 2 * (cost + 1) + listCost + mapped.cost + (isFlat ? 0 : 1), size }
  }
}

function isScalar(type: CelType): boolean {
  return type.kind === 'optional' ? isScalar(type.value) : scalarKinds.has(type.kind)
}

function union(sizes: readonly SizeRange[]): SizeRange {
  return sizes.reduce((a, b) => ({ min: Math.min(a.min, b.min), max: Math.max(a.max, b.max) }))
}

function eitherEntries(a: EntrySizes | undefined, b: EntrySizes | undefined): EntrySizes | undefined {
  if (a === undefined || b === undefined) return undefined
  return { isList: a.isList, key: union([a.key, b.key]), value: union([a.value, b.value]) }
}

function totalOf(estimates: readonly Estimate[]): number {
  return estimates.reduce((total, { cost }) => total + cost, 0)
}

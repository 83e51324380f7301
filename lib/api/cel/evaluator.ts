/**
 * A tree-walking CEL interpreter with cost accounting.
 *
 * `&&`, `||` and the quantifiers ignore a `CelError` if another operand determines the result. `CostError`
 * and exceptions from variable lookups or the authorizer always propagate.
 *
 * Costs are deterministic and equal cel-go's. An error is a value there, so an operation goes on and is
 * charged although an operand has failed. A macro costs what its expansion would.
 *
 * Source: cel-go interpreter/planner.go, interpretable.go, attributes.go, runtimecost.go.
 */
import type { CheckedExpression } from './checker.ts'
import { CelError, noSuchOverload } from './errors.ts'
import type { MapEntry, Expression, MessageField, ExpressionItem, Loop } from './expression.ts'
import { isOfType } from './function-table.ts'
import type { Overload } from './function-table.ts'
import { applyOperator, checkedDuration, checkedInt, displayValue, sortedBy } from './operations.ts'
import { type CostMeter, listCost, mapCost, messageCost, operatorCost, operatorWork } from './runtime-cost.ts'
import { selfComparisonCost } from './library/lists.ts'
import { Duration } from './time.ts'
import { type CelType, dyn } from './types.ts'
import { CelList, CelMap, mapKeyOf, Opaque, Optional } from './values.ts'
import type { CelValue, MapKey } from './values.ts'

/** Looks up a variable. Returns undefined if it is not bound. */
export type Variables = (name: string) => CelValue | undefined

/** What all evaluations of an expression share. */
export interface EvaluationPlan extends CheckedExpression {
  /** The subexpressions that were computed at compile time, and have no cost. */
  readonly constants: ReadonlyMap<Expression, CelValue>
}

type NodeOf<Kind extends Expression['node']> = Expression & { readonly node: Kind }
type Attempt = CelValue | CelError

/** In a cost, an error counts like a value of size 1. */
const orNull = (attempt: Attempt): CelValue => (attempt instanceof CelError ? null : attempt)

function valueOf(attempt: Attempt): CelValue {
  if (attempt instanceof CelError) throw attempt
  return attempt
}

function attempting(compute: () => CelValue): Attempt {
  try {
    return compute()
  } catch (error) {
    if (error instanceof CelError) return error
    throw error
  }
}

function withVariable(variables: Variables, name: string, value: CelValue): Variables {
  return (wanted) => (wanted === name ? value : variables(wanted))
}

/** Reading a chain of selections costs 1, and 1 for each. One that starts at a conditional is 1 cheaper. */
function chainCost(expression: Expression): number {
  switch (expression.node) {
    case 'select':
    case 'index':
      return chainCost(expression.operand)
    case 'has':
      return chainCost(expression.operand) - 1
    case 'conditional':
    case 'optionalMap':
      return 0
    default:
      return 1
  }
}

export class Evaluator {
  readonly #plan: EvaluationPlan
  readonly #meter: CostMeter

  constructor(plan: EvaluationPlan, meter: CostMeter) {
    this.#plan = plan
    this.#meter = meter
  }

  run(expression: Expression, variables: Variables): CelValue {
    if (expression.node === 'literal') return expression.value
    const constant = this.#plan.constants.get(expression)
    if (constant !== undefined) return constant
    switch (expression.node) {
      case 'name':
      case 'select':
      case 'has':
      case 'index':
      case 'conditional':
      case 'optionalMap':
        this.#meter.charge(chainCost(expression))
        return this.#resolve(expression, variables)
      case 'unary':
        return this.#unary(expression.operator, this.#attempt(expression.operand, variables))
      case 'binary':
        return this.#binary(expression, variables)
      case 'logical':
        return this.#logical(expression, variables)
      case 'call':
        return this.#call(expression, expression.args, variables)
      case 'method':
        if (expression.name === 'or' || expression.name === 'orValue') return this.#or(expression, variables)
        return this.#call(expression, [expression.receiver, ...expression.args], variables)
      case 'list':
        return this.#list(expression.items, variables)
      case 'map':
        return this.#map(expression.entries, variables)
      case 'message':
        return this.#message(expression.fields, variables)
      case 'loop':
        return this.#loop(expression, variables)
      case 'bind': {
        const value = this.run(expression.value, variables)
        return this.run(expression.body, withVariable(variables, expression.variable, value))
      }
    }
  }

  /** Evaluates a part of a chain, or a branch of a conditional, without charging for the chain itself. */
  #resolve(expression: Expression, variables: Variables): CelValue {
    switch (expression.node) {
      case 'name': {
        const value = this.#plan.constants.get(expression) ?? variables(expression.name)
        if (value === undefined) throw new CelError(`no such attribute(s): ${expression.name}`)
        return value
      }
      case 'select':
        return this.#select(expression, () => expression.field, variables)
      case 'index':
        return this.#select(
          expression,
          (container) => this.#index(expression, container, variables),
          variables,
        )
      case 'has':
        return this.#has(this.#resolve(expression.operand, variables), expression.field)
      case 'conditional': {
        const branch = this.#test(expression.condition, variables)
          ? expression.whenTrue
          : expression.whenFalse
        return this.#resolve(branch, variables)
      }
      case 'optionalMap':
        return this.#optionalMap(expression, variables)
      default:
        return this.run(expression, variables)
    }
  }

  #attempt(expression: Expression, variables: Variables): Attempt {
    return attempting(() => this.run(expression, variables))
  }

  #test(expression: Expression, variables: Variables): boolean {
    const value = this.run(expression, variables)
    if (typeof value !== 'boolean') throw noSuchOverload()
    return value
  }

  #typeOf(expression: Expression): CelType {
    return this.#plan.types.get(expression) ?? dyn
  }

  /** An optional selection that finds nothing is free. */
  #select(
    expression: NodeOf<'select' | 'index'>,
    key: (container: CelValue) => CelValue,
    variables: Variables,
  ): CelValue {
    const operand = this.#resolve(expression.operand, variables)
    const container = operand instanceof Optional ? operand.value : operand
    if (container === undefined) return operand
    if (expression.isOptional || operand instanceof Optional) {
      const found = lookUp(container, key(container))
      if (found !== undefined) this.#meter.charge(1)
      return new Optional(found)
    }
    this.#meter.charge(1)
    const wanted = key(container)
    const found = lookUp(container, wanted)
    if (found !== undefined) return found
    throw new CelError(
      `${container instanceof CelList ? 'index out of bounds' : 'no such key'}: ${keyText(wanted)}`,
    )
  }

  /**
   * A list that has a schema takes only an int, while other lists take any whole number. An index that is
   * declared as another number is Skedia's own, and keeps working.
   */
  #index({ index }: NodeOf<'index'>, container: CelValue, variables: Variables): CelValue {
    const value = this.#resolve(index, variables)
    const hasSchema = container instanceof CelList && container.type !== undefined
    if (hasSchema && typeof value !== 'bigint' && this.#typeOf(index).kind === 'dyn')
      throw new CelError(`unsupported index: ${displayValue(value)}`)
    return value
  }

  #has(operand: CelValue, field: string): boolean {
    const container = operand instanceof Optional ? operand.value : operand
    if (container === undefined) return false
    this.#meter.charge(1)
    return lookUp(container, field) !== undefined
  }

  /** The expansion evaluates the operand twice, for `hasValue()` and for `value()`. */
  #optionalMap({ operand, variable, body, isFlat }: NodeOf<'optionalMap'>, variables: Variables): CelValue {
    const before = this.#meter.spent
    const attempt = this.#attempt(operand, variables)
    this.#meter.charge(1)
    const operandCost = this.#meter.spent - before
    const optional = valueOf(attempt)
    if (!(optional instanceof Optional)) throw noSuchOverload()
    if (optional.value === undefined || !isFlat) this.#meter.charge(1)
    if (optional.value === undefined) return optional
    const { value } = optional
    let isRead = false
    const mapped = this.run(body, (name) => {
      if (name !== variable) return variables(name)
      if (!isRead) this.#meter.charge(operandCost)
      isRead = true
      return value
    })
    return isFlat ? mapped : new Optional(mapped)
  }

  /** The alternative is evaluated only if it is needed. */
  #or({ name, receiver, args }: NodeOf<'method'>, variables: Variables): CelValue {
    const optional = this.run(receiver, variables)
    if (!(optional instanceof Optional)) return optional
    if (optional.value !== undefined) return name === 'or' ? optional : optional.value
    const [alternative] = args
    if (alternative === undefined) throw noSuchOverload()
    return this.run(alternative, variables)
  }

  #unary(operator: '!' | '-', attempt: Attempt): CelValue {
    this.#meter.charge(1)
    const operand = valueOf(attempt)
    if (operator === '!') {
      if (typeof operand === 'boolean') return !operand
    } else if (typeof operand === 'bigint') {
      return checkedInt(-operand)
    } else if (typeof operand === 'number') {
      return -operand
    } else if (operand instanceof Duration) {
      return checkedDuration(-operand.nanos)
    }
    throw noSuchOverload()
  }

  #binary(expression: NodeOf<'binary'>, variables: Variables): CelValue {
    const { operator } = expression
    const left = this.#attempt(expression.left, variables)
    const right = this.#attempt(expression.right, variables)
    const types = [this.#typeOf(expression.left), this.#typeOf(expression.right)] as const
    if (operator !== 'in' || !this.#isConstantSet(expression.right))
      this.#meter.charge(operatorCost(operator, [orNull(left), orNull(right)], types))
    this.#meter.work(operatorWork(operator, orNull(left), orNull(right)))
    return applyOperator(operator, valueOf(left), valueOf(right))
  }

  /** cel-go turns a constant list of numbers, strings or booleans into a set, in which a search is free. */
  #isConstantSet(expression: Expression): boolean {
    const type = this.#typeOf(expression)
    const isPrimitive =
      type.kind === 'list' && ['bool', 'int', 'uint', 'double', 'string'].includes(type.element.kind)
    return isPrimitive && this.#plan.constants.has(expression)
  }

  #logical(expression: NodeOf<'logical'>, variables: Variables): boolean {
    const decisive = expression.operator === '||'
    const left = this.#attempt(expression.left, variables)
    if (left === decisive) return decisive
    const right = this.#attempt(expression.right, variables)
    if (right === decisive) return decisive
    if (left instanceof CelError) throw left
    if (right instanceof CelError) throw right
    if (typeof left !== 'boolean' || typeof right !== 'boolean') throw noSuchOverload()
    return !decisive
  }

  #call(call: NodeOf<'call' | 'method'>, args: readonly Expression[], variables: Variables): CelValue {
    const declared = this.#plan.overloads.get(call) ?? []
    const attempts: Attempt[] = []
    for (const arg of args) {
      const attempt = this.#attempt(arg, variables)
      attempts.push(attempt)
      if (attempt instanceof CelError && attempts.length < args.length && this.#stopsAtError(call, args))
        throw attempt
    }
    const values = attempts.map(orNull)
    const fits = ({ parameters }: Overload): boolean =>
      parameters.length === values.length &&
      values.every((value, index) => isOfType(value, parameters[index] ?? dyn))
    const overload = declared.find(fits)
    const types = args.map((arg) => this.#typeOf(arg))
    const { cost, work } = overload ?? declared[0] ?? {}
    // Charge up front where possible, so that an overly expensive call never starts.
    const before = cost?.(values, undefined, types) ?? 1
    this.#meter.charge(before)
    const result = attempting(() => {
      attempts.forEach(valueOf)
      if (overload === undefined) throw noSuchOverload()
      if (work) this.#meter.work(work(values, undefined, types))
      return overload.run(...values)
    })
    if (cost) this.#meter.charge(cost(values, orNull(result), types) - before)
    return valueOf(result)
  }

  /**
   * cel-go stops at the first failed argument, free of charge, if it passes a call's arguments as a list. One
   * such case is a call whose overload is chosen only at run time.
   */
  #stopsAtError(call: NodeOf<'call' | 'method'>, args: readonly Expression[]): boolean {
    const { name } = call
    const hasConstantPattern = (name === 'matches' || name.startsWith('find')) && this.#isConstant(args[1])
    const hasSeveralOverloads = (this.#plan.overloads.get(call) ?? []).length > 1
    return args.length > 2 || name === 'format' || hasConstantPattern || hasSeveralOverloads
  }

  #isConstant(expression: Expression | undefined): boolean {
    return expression !== undefined && (expression.node === 'literal' || this.#plan.constants.has(expression))
  }

  /** Evaluates a list item, map entry or field. Returns undefined for an empty optional entry. */
  #item({ value: expression, isOptional }: ExpressionItem, variables: Variables): CelValue | undefined {
    const value = this.run(expression, variables)
    if (!isOptional) return value
    if (!(value instanceof Optional)) {
      throw new CelError(`cannot initialize optional entry from non-optional value ${displayValue(value)}`)
    }
    return value.value
  }

  #list(items: readonly ExpressionItem[], variables: Variables): CelList {
    try {
      const values = items.map((item) => this.#item(item, variables))
      return CelList.of(values.filter((value) => value !== undefined))
    } finally {
      // Kubernetes charges for a list after its items, even if one of them fails.
      this.#meter.charge(listCost)
    }
  }

  #message(fields: readonly MessageField[], variables: Variables): CelMap {
    this.#meter.charge(messageCost)
    const values = new Map<MapKey, CelValue>()
    for (const field of fields) {
      const value = this.#item(field, variables)
      if (value !== undefined) values.set(field.name, value)
    }
    return CelMap.of(values)
  }

  /** If a key is repeated, its last value counts. */
  #map(entries: readonly MapEntry[], variables: Variables): CelMap {
    this.#meter.charge(mapCost)
    const values = new Map<MapKey, CelValue>()
    const keys = new Map<MapKey, CelValue>()
    for (const entry of entries) {
      const keyValue = this.run(entry.key, variables)
      const key = mapKeyOf(keyValue)
      if (key === undefined) throw new CelError(`unsupported key type: ${displayValue(keyValue)}`)
      const value = this.#item(entry, variables)
      if (value === undefined) {
        values.delete(key)
        keys.delete(key)
      } else {
        values.set(key, value)
        keys.set(key, keyValue)
      }
    }
    return CelMap.of(values, [...keys.values()])
  }

  #loop(loop: Loop, variables: Variables): CelValue {
    if (loop.loop === 'sortBy') return this.#sortBy(loop, variables)
    const rounds = roundsOf(loop, this.run(loop.range, variables), variables)
    switch (loop.loop) {
      case 'all':
        return this.#quantifier(loop, rounds, false)
      case 'exists':
        return this.#quantifier(loop, rounds, true)
      case 'exists_one': {
        let count = 0
        this.#meter.charge(1)
        this.#fold(rounds, (scope) => {
          if (!this.#test(loop.body, scope)) return
          this.#meter.charge(2)
          count += 1
        })
        return count === 1
      }
      case 'transformMap':
      case 'transformMapEntry':
        return this.#transformMap(loop, rounds)
      default:
        return CelList.of(this.#transformList(loop, rounds))
    }
  }

  #quantifier(loop: Loop, rounds: Iterable<Variables>, decisive: boolean): boolean {
    const conditionCost = decisive ? 3 : 2
    let isDecided = false
    let failure: CelError | undefined
    this.#meter.charge(1)
    for (const scope of rounds) {
      this.#meter.charge(conditionCost)
      if (isDecided) break
      this.#meter.charge(1)
      const value = this.#attempt(loop.body, scope)
      if (value === decisive) isDecided = true
      else if (value instanceof CelError) failure ??= value
      else if (typeof value !== 'boolean') failure ??= noSuchOverload()
    }
    if (isDecided) return decisive
    if (failure !== undefined) throw failure
    return !decisive
  }

  /** Runs every round, even after one has failed, and then throws the first error. */
  #fold(rounds: Iterable<Variables>, step: (scope: Variables) => void): void {
    let failure: CelError | undefined
    this.#meter.charge(1)
    for (const scope of rounds) {
      this.#meter.work(1)
      try {
        step(scope)
      } catch (error) {
        if (!(error instanceof CelError)) throw error
        failure ??= error
      }
    }
    if (failure !== undefined) throw failure
  }

  #transformList(loop: Loop, rounds: Iterable<Variables>): readonly CelValue[] {
    const items: CelValue[] = []
    const isConstant = this.#isConstant(loop.body)
    this.#fold(rounds, (scope) => {
      if (loop.loop === 'filter') {
        if (!this.#test(loop.body, scope)) return
        this.#meter.charge(3 + listCost)
        items.push(scope(loop.variables[0] ?? '') ?? null)
      } else if (loop.filter === undefined || this.#test(loop.filter, scope)) {
        this.#meter.charge(2 + (isConstant ? 0 : listCost))
        items.push(this.run(loop.body, scope))
      }
    })
    return items
  }

  #sortBy(loop: Loop, variables: Variables): CelList {
    this.#meter.charge(2)
    const list = this.run(loop.range, variables)
    if (!(list instanceof CelList)) throw noSuchOverload()
    const keys = this.#transformList(loop, roundsOf(loop, list, variables))
    this.#meter.charge(this.#typeOf(loop.body).kind === 'dyn' ? 1 : selfComparisonCost(CelList.of(keys)))
    return CelList.of(sortedBy([...list], keys))
  }

  #transformMap(loop: Loop, rounds: Iterable<Variables>): CelMap {
    const entries = new Map<MapKey, CelValue>()
    const keys: CelValue[] = []
    const add = (key: CelValue, value: CelValue): void => {
      const name = mapKeyOf(key)
      if (name === undefined) throw noSuchOverload()
      if (entries.has(name)) throw new CelError(`insert failed: key ${keyText(key)} already exists`)
      entries.set(name, value)
      keys.push(key)
    }
    this.#fold(rounds, (scope) => {
      if (loop.filter !== undefined && !this.#test(loop.filter, scope)) return
      this.#meter.charge(loop.loop === 'transformMap' ? 3 : 2)
      const value = this.run(loop.body, scope)
      if (loop.loop === 'transformMap') {
        add(scope(loop.variables[0] ?? '') ?? null, value)
        return
      }
      if (!(value instanceof CelMap)) throw noSuchOverload()
      for (const key of value.keys()) add(key, value.get(mapKeyOf(key) ?? '') ?? null)
    })
    return CelMap.of(entries, keys)
  }
}

/** Yields the variable bindings for each iteration. */
function* roundsOf(loop: Loop, range: CelValue, variables: Variables): Generator<Variables> {
  const [first = '', second] = loop.variables
  if (range instanceof CelList) {
    let index = 0n
    for (const item of range) {
      if (second === undefined) yield withVariable(variables, first, item)
      else yield withVariable(withVariable(variables, first, index), second, item)
      index += 1n
    }
    return
  }
  if (!(range instanceof CelMap)) throw noSuchOverload()
  for (const key of range.keys()) {
    const scope = withVariable(variables, first, key)
    yield second === undefined ? scope : withVariable(scope, second, range.get(mapKeyOf(key) ?? '') ?? null)
  }
}

/** Returns undefined if the container has no such part. A scalar has none at all. */
function lookUp(container: CelValue, index: CelValue): CelValue | undefined {
  const key = mapKeyOf(index)
  if (key === undefined && typeof index !== 'number') throw noSuchOverload()
  if (container instanceof CelList) {
    if (typeof key !== 'bigint') throw noSuchOverload()
    return container.at(Number(key))
  }
  if (container instanceof Opaque) return typeof key === 'string' ? container.fields.get(key) : undefined
  return container instanceof CelMap && key !== undefined ? container.get(key) : undefined
}

function keyText(key: CelValue): string {
  return typeof key === 'string' ? key : displayValue(key)
}

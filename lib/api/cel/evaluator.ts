/**
 * A tree-walking CEL interpreter with cost accounting.
 *
 * `&&`, `||` and the quantifiers ignore a `CelError` if another operand determines the result. `CostError`
 * and exceptions from variable lookups or the authorizer always propagate. Costs are deterministic and follow
 * cel-go's interpreter/runtimecost.go.
 */
import { CelError, CostError, noSuchOverload } from './errors.ts'
import type { Entry, Expression, Field, Item, Loop } from './expression.ts'
import { isOfType } from './function-table.ts'
import type { FunctionTable, Overload } from './function-table.ts'
import { calculate, checkedInt, compare, displayValue, isEqual, isIn } from './operations.ts'
import { CelList, CelMap, mapKeyOf, Opaque, Optional } from './values.ts'
import type { CelValue, MapKey } from './values.ts'

/** Accumulates cost across evaluations and aborts the one that exceeds `limit`. */
export class CostMeter {
  readonly limit: number
  readonly #onCost: ((cost: number) => void) | undefined
  #spent = 0

  constructor(limit: number, onCost?: (cost: number) => void) {
    this.#onCost = onCost
    this.limit = limit
  }

  get spent(): number {
    return this.#spent
  }

  /** @throws CostError if the limit is exceeded */
  charge(cost: number): void {
    this.#spent += cost
    if (this.#spent > this.limit) throw new CostError()
    this.#onCost?.(cost)
  }
}

/** Looks up a variable. Returns undefined if it is not bound. */
export type Variables = (name: string) => CelValue | undefined

export interface Run {
  readonly functions: FunctionTable
  readonly meter: CostMeter
}

export const listCost = 10
export const mapCost = 30
export const messageCost = 40
/** The overhead of one loop iteration, for its condition and accumulator. */
const iterationCost = 3
const traversalFactor = 0.1

/** The length of a string, list or map, and 1 for other values. */
export function sizeOf(value: CelValue | undefined): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length
  return value instanceof CelList || value instanceof CelMap ? value.size : 1
}

function withVariable(variables: Variables, name: string, value: CelValue): Variables {
  return (wanted) => (wanted === name ? value : variables(wanted))
}

export class Evaluator {
  readonly #functions: FunctionTable
  readonly #meter: CostMeter

  constructor(run: Run) {
    this.#functions = run.functions
    this.#meter = run.meter
  }

  run(expression: Expression, variables: Variables): CelValue {
    switch (expression.node) {
      case 'literal':
        return expression.value
      case 'name':
        return this.#name(expression.name, variables)
      case 'select':
        this.#meter.charge(1)
        return this.#field(this.run(expression.operand, variables), expression.field, expression.isOptional)
      case 'has':
        return this.#has(this.run(expression.operand, variables), expression.field)
      case 'index':
        this.#meter.charge(1)
        return this.#index(
          this.run(expression.operand, variables),
          this.run(expression.index, variables),
          expression.isOptional,
        )
      case 'unary':
        return this.#unary(expression.operator, this.run(expression.operand, variables))
      case 'binary':
        return this.#binary(
          expression.operator,
          this.run(expression.left, variables),
          this.run(expression.right, variables),
        )
      case 'logical':
        return this.#logical(expression.operator === '||', expression, variables)
      case 'conditional': {
        const condition = this.run(expression.condition, variables)
        if (typeof condition !== 'boolean') throw noSuchOverload()
        return this.run(condition ? expression.whenTrue : expression.whenFalse, variables)
      }
      default:
        return this.#compound(expression, variables)
    }
  }

  #compound(expression: Expression, variables: Variables): CelValue {
    switch (expression.node) {
      case 'call':
        return this.#call(this.#functions.overloads(expression.name, false), expression.args, variables)
      case 'method':
        return this.#call(
          this.#functions.overloads(expression.name, true),
          [expression.receiver, ...expression.args],
          variables,
        )
      case 'list':
        this.#meter.charge(listCost)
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
      case 'optionalMap': {
        const operand = this.run(expression.operand, variables)
        if (!(operand instanceof Optional)) throw noSuchOverload()
        if (operand.value === undefined) return operand
        const value = this.run(expression.body, withVariable(variables, expression.variable, operand.value))
        return expression.isFlat ? value : new Optional(value)
      }
      default:
        throw new Error(`no such expression: ${expression.node}`)
    }
  }

  #name(name: string, variables: Variables): CelValue {
    this.#meter.charge(1)
    const value = variables(name)
    if (value === undefined) throw new CelError(`no such attribute(s): ${name}`)
    return value
  }

  #field(operand: CelValue, field: string, isOptional: boolean): CelValue {
    if (operand instanceof Optional) {
      return operand.value === undefined ? operand : this.#field(operand.value, field, true)
    }
    if (!(operand instanceof CelMap || operand instanceof Opaque)) throw noSuchOverload()
    const value = operand instanceof Opaque ? operand.fields.get(field) : operand.get(field)
    if (isOptional) return new Optional(value)
    if (value === undefined) throw new CelError(`no such key: ${field}`)
    return value
  }

  #has(operand: CelValue, field: string): boolean {
    if (operand instanceof Optional) return operand.value !== undefined && this.#has(operand.value, field)
    if (!(operand instanceof CelMap)) throw noSuchOverload()
    return operand.get(field) !== undefined
  }

  #index(operand: CelValue, index: CelValue, isOptional: boolean): CelValue {
    if (operand instanceof Optional) {
      return operand.value === undefined ? operand : this.#index(operand.value, index, true)
    }
    const key = mapKeyOf(index)
    if (operand instanceof CelMap) {
      const value = key === undefined ? undefined : operand.get(key)
      if (isOptional) return new Optional(value)
      if (value === undefined) throw new CelError(`no such key: ${keyText(index)}`)
      return value
    }
    if (!(operand instanceof CelList) || typeof key !== 'bigint') throw noSuchOverload()
    const value = operand.at(Number(key))
    if (isOptional) return new Optional(value)
    if (value === undefined) throw new CelError(`index out of bounds: ${key}`)
    return value
  }

  #unary(operator: '!' | '-', operand: CelValue): CelValue {
    this.#meter.charge(1)
    if (operator === '!') {
      if (typeof operand === 'boolean') return !operand
    } else if (typeof operand === 'bigint') {
      return checkedInt(-operand)
    } else if (typeof operand === 'number') {
      return -operand
    }
    throw noSuchOverload()
  }

  #binary(operator: string, left: CelValue, right: CelValue): CelValue {
    this.#meter.charge(operatorCost(operator, left, right))
    switch (operator) {
      case '==':
        return isEqual(left, right)
      case '!=':
        return !isEqual(left, right)
      case 'in':
        return isIn(left, right)
      case '<':
        return compare(left, right) < 0
      case '<=':
        return compare(left, right) <= 0
      case '>':
        return compare(left, right) > 0
      case '>=':
        return compare(left, right) >= 0
      default:
        return calculate(operator, left, right)
    }
  }

  /** Evaluates an expression, returning a CelError instead of throwing it. */
  #attempt(expression: Expression, variables: Variables): CelValue | CelError {
    try {
      return this.run(expression, variables)
    } catch (error) {
      if (error instanceof CelError) return error
      throw error
    }
  }

  /** `decisive` is the short-circuit value: true for `||`, false for `&&`. */
  #logical(
    decisive: boolean,
    expression: { readonly left: Expression; readonly right: Expression },
    variables: Variables,
  ): boolean {
    const left = this.#attempt(expression.left, variables)
    if (left === decisive) return decisive
    const right = this.#attempt(expression.right, variables)
    if (right === decisive) return decisive
    if (left instanceof CelError) throw left
    if (right instanceof CelError) throw right
    if (typeof left !== 'boolean' || typeof right !== 'boolean') throw noSuchOverload()
    return !decisive
  }

  #call(overloads: readonly Overload[], args: readonly Expression[], variables: Variables): CelValue {
    const values = args.map((arg) => this.run(arg, variables))
    const overload = overloads.find(
      ({ parameters }) =>
        parameters.length === values.length &&
        values.every((value, index) => isOfType(value, parameters[index] ?? { kind: 'dyn' })),
    )
    if (overload === undefined) throw noSuchOverload()
    // Charge up front where possible, so that an overly expensive call never starts.
    const before = overload.cost?.(values, null) ?? 1
    this.#meter.charge(before)
    const result = overload.run(...values)
    const after = overload.cost?.(values, result) ?? before
    if (after > before) this.#meter.charge(after - before)
    return result
  }

  /** Evaluates a list item, map entry or field. Returns undefined for an empty optional entry. */
  #item({ value: expression, isOptional }: Item, variables: Variables): CelValue | undefined {
    const value = this.run(expression, variables)
    if (!isOptional) return value
    if (!(value instanceof Optional)) {
      throw new CelError(`cannot initialize optional entry from non-optional value ${displayValue(value)}`)
    }
    return value.value
  }

  #list(items: readonly Item[], variables: Variables): CelList {
    const values = items.map((item) => this.#item(item, variables))
    return CelList.of(values.filter((value) => value !== undefined))
  }

  #message(fields: readonly Field[], variables: Variables): CelMap {
    this.#meter.charge(messageCost)
    const values = new Map<MapKey, CelValue>()
    for (const field of fields) {
      const value = this.#item(field, variables)
      if (value !== undefined) values.set(field.name, value)
    }
    return CelMap.of(values)
  }

  #map(entries: readonly Entry[], variables: Variables): CelMap {
    this.#meter.charge(mapCost)
    const values = new Map<MapKey, CelValue>()
    const keys: CelValue[] = []
    for (const entry of entries) {
      const keyValue = this.run(entry.key, variables)
      const key = mapKeyOf(keyValue)
      if (key === undefined) throw new CelError(`unsupported key type: ${displayValue(keyValue)}`)
      if (values.has(key)) throw new CelError(`repeated key: ${keyText(keyValue)}`)
      const value = this.#item(entry, variables)
      if (value === undefined) continue
      values.set(key, value)
      keys.push(keyValue)
    }
    return CelMap.of(values, keys)
  }

  /** Yields the variable bindings for each iteration. */
  *#rounds(loop: Loop, variables: Variables): Generator<Variables> {
    const range = this.run(loop.range, variables)
    const [first = '', second] = loop.variables
    if (range instanceof CelList) {
      let index = 0n
      for (const item of range) {
        this.#meter.charge(iterationCost)
        if (second === undefined) yield withVariable(variables, first, item)
        else yield withVariable(withVariable(variables, first, index), second, item)
        index += 1n
      }
      return
    }
    if (!(range instanceof CelMap)) throw noSuchOverload()
    for (const key of range.keys()) {
      this.#meter.charge(iterationCost)
      const scope = withVariable(variables, first, key)
      yield second === undefined ? scope : withVariable(scope, second, range.get(mapKeyOf(key) ?? '') ?? null)
    }
  }

  #loop(loop: Loop, variables: Variables): CelValue {
    switch (loop.loop) {
      case 'all':
        return this.#quantifier(loop, variables, false)
      case 'exists':
        return this.#quantifier(loop, variables, true)
      case 'exists_one': {
        let count = 0
        for (const scope of this.#rounds(loop, variables)) if (this.#test(loop.body, scope)) count += 1
        return count === 1
      }
      case 'sortBy':
        return this.#sortBy(loop, variables)
      case 'transformMap':
      case 'transformMapEntry':
        return this.#transformMap(loop, variables)
      default:
        return this.#transformList(loop, variables)
    }
  }

  #test(expression: Expression, variables: Variables): boolean {
    const value = this.run(expression, variables)
    if (typeof value !== 'boolean') throw noSuchOverload()
    return value
  }

  #quantifier(loop: Loop, variables: Variables, decisive: boolean): boolean {
    let failure: CelError | undefined
    for (const scope of this.#rounds(loop, variables)) {
      const value = this.#attempt(loop.body, scope)
      if (value === decisive) return decisive
      if (value instanceof CelError) failure ??= value
      else if (typeof value !== 'boolean') failure ??= noSuchOverload()
    }
    if (failure !== undefined) throw failure
    return !decisive
  }

  #transformList(loop: Loop, variables: Variables): CelList {
    const items: CelValue[] = []
    for (const scope of this.#rounds(loop, variables)) {
      if (loop.filter !== undefined && !this.#test(loop.filter, scope)) continue
      if (loop.loop === 'filter') {
        if (this.#test(loop.body, scope)) items.push(scope(loop.variables[0] ?? '') ?? null)
      } else {
        items.push(this.run(loop.body, scope))
      }
      this.#meter.charge(listCost)
    }
    return CelList.of(items)
  }

  #sortBy(loop: Loop, variables: Variables): CelList {
    const keyed = Array.from(this.#rounds(loop, variables), (scope) => ({
      item: scope(loop.variables[0] ?? '') ?? null,
      key: this.run(loop.body, scope),
    }))
    this.#meter.charge(2 * keyed.length ** 2)
    return CelList.of(keyed.sort((one, other) => compare(one.key, other.key)).map(({ item }) => item))
  }

  #transformMap(loop: Loop, variables: Variables): CelMap {
    const entries = new Map<MapKey, CelValue>()
    const keys: CelValue[] = []
    const add = (key: CelValue, value: CelValue): void => {
      const name = mapKeyOf(key)
      if (name === undefined) throw noSuchOverload()
      if (entries.has(name)) throw new CelError(`insert failed: key ${keyText(key)} already exists`)
      entries.set(name, value)
      keys.push(key)
    }
    for (const scope of this.#rounds(loop, variables)) {
      if (loop.filter !== undefined && !this.#test(loop.filter, scope)) continue
      const value = this.run(loop.body, scope)
      this.#meter.charge(1)
      if (loop.loop === 'transformMap') {
        add(scope(loop.variables[0] ?? '') ?? null, value)
        continue
      }
      if (!(value instanceof CelMap)) throw noSuchOverload()
      for (const key of value.keys()) add(key, value.get(mapKeyOf(key) ?? '') ?? null)
    }
    return CelMap.of(entries, keys)
  }
}

function keyText(key: CelValue): string {
  return typeof key === 'string' ? key : displayValue(key)
}

function operatorCost(operator: string, left: CelValue, right: CelValue): number {
  if (operator === 'in') return right instanceof CelList ? Math.max(1, right.size) : 1
  const isConcatenation = operator === '+' && (typeof left === 'string' || left instanceof CelList)
  const size = isConcatenation ? sizeOf(left) + sizeOf(right) : Math.min(sizeOf(left), sizeOf(right))
  return Math.max(1, Math.ceil(size * traversalFactor))
}

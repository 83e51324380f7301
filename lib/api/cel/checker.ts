/**
 * The CEL type checker. It infers types and reports unknown names, unknown fields and calls with no matching
 * overload. Values of type `dyn` are checked at runtime.
 *
 * An exact check is Kubernetes'. The other kind also accepts what earlier releases of Skedia did, such as
 * `[object.a, object.b + 'c']`, so that stored expressions keep working.
 *
 * After an error, checking continues with `dyn` to avoid cascading errors.
 *
 * Source: cel-go checker/checker.go and checker/errors.go.
 */
import type { Issue } from './errors.ts'
import type { Expression, ExpressionItem, LiteralValue, Loop } from './expression.ts'
import type { FunctionTable, Overload } from './function-table.ts'
import { withoutPathNames } from './schema-type.ts'
import * as types from './types.ts'
import type { Bindings, CelType, ObjectType } from './types.ts'
import { Uint } from './values.ts'

/** Declared variables by name. */
export type DeclaredVariables = (name: string) => CelType | undefined

/** Resolves the type name of a message literal, such as `Object.spec{…}`. */
export type MessageTypes = (name: string) => ObjectType | undefined

const { bool, dyn, int, string } = types

/** Prevents stack overflow: a chain such as `a + b + …` adds one tree level per operand. */
const depthMax = 500

function literalType(value: LiteralValue): CelType {
  if (value === null) return types.nullType
  if (value instanceof Uint) return types.uint
  if (value instanceof Uint8Array) return types.bytes
  if (typeof value === 'bigint') return int
  if (typeof value === 'number') return types.double
  return typeof value === 'string' ? string : bool
}

function withVariable(scope: DeclaredVariables, name: string, type: CelType): DeclaredVariables {
  return (wanted) => (wanted === name ? type : scope(wanted))
}

/** Replaces unbound type parameters, such as the element type of `[]`, with `dyn`. */
function closed(type: CelType): CelType {
  return type.kind === 'parameter' ? dyn : type
}

/** Whether nothing has determined the type of a list's items, as in `[]` or `dyn(x).distinct()`. */
function hasUnboundItems(type: CelType | undefined): boolean {
  return type?.kind === 'list' && type.element.kind === 'parameter'
}

/**
 * Kubernetes has an overload of `sort`, `min` and `max` for each ordered type, where Skedia has a generic
 * one. Unbound items become `int`, because that overload is tried first. A `dyn` list fits them all.
 */
function exactResult(name: string, receiver: CelType | undefined, result: CelType): CelType {
  if (name === 'sort') return hasUnboundItems(receiver) ? types.listOf(int) : result
  if (name === 'min' || name === 'max') return hasUnboundItems(receiver) ? int : closed(result)
  return result
}

const unbound: CelType = { kind: 'parameter', name: '_' }

const isNumeric = (type: CelType): boolean => ['int', 'uint', 'double'].includes(type.kind)
const isOrdered = (type: CelType): boolean =>
  isNumeric(type) || ['bool', 'string', 'bytes', 'timestamp', 'duration'].includes(type.kind)

type CallSignature = Pick<Overload, 'parameters' | 'result'>

/** Each signature lists the types of the two operands, and then that of the result. */
function signaturesOf(...texts: readonly string[]): readonly CallSignature[] {
  return texts
    .map(types.parseTypes)
    .map((all) => ({ parameters: all.slice(0, 2), result: all[2] ?? all[0] ?? dyn }))
}

const integerOperands = ['int, int', 'uint, uint']
const numberOperands = [...integerOperands, 'double, double']
const timeOperands = ['duration, duration', 'timestamp, duration']
const arithmetic: Readonly<Record<string, readonly CallSignature[]>> = {
  '+': signaturesOf(
    ...numberOperands,
    ...timeOperands,
    'duration, timestamp, timestamp',
    'string, string',
    'bytes, bytes',
    'list(A), list(A)',
  ),
  '-': signaturesOf(...numberOperands, ...timeOperands, 'timestamp, timestamp, duration'),
  '*': signaturesOf(...numberOperands),
  '/': signaturesOf(...numberOperands),
  '%': signaturesOf(...integerOperands),
}

/**
 * Returns the signatures that accept the arguments, and their result type, which is `dyn` if they disagree.
 */
function resolve<T extends CallSignature>(
  signatures: readonly T[],
  args: readonly CelType[],
): { readonly fitting: readonly T[]; readonly result: CelType | undefined } {
  const fitting: T[] = []
  let result: CelType | undefined
  for (const signature of signatures) {
    const bindings: Bindings = new Map()
    const fits =
      signature.parameters.length === args.length &&
      signature.parameters.every((wanted, index) => types.isAssignable(wanted, args[index] ?? dyn, bindings))
    if (!fits) continue
    fitting.push(signature)
    const own = types.substitute(signature.result, bindings)
    result = result === undefined || types.typeName(result) === types.typeName(own) ? own : dyn
  }
  return { fitting, result }
}

function arithmeticType(
  operator: string,
  left: CelType,
  right: CelType,
  isExact: boolean,
): CelType | undefined {
  if (isExact || (left.kind !== 'dyn' && right.kind !== 'dyn'))
    return resolve(arithmetic[operator] ?? [], [left, right]).result
  return isNumeric(left) ? left : isNumeric(right) ? right : dyn
}

function binaryType(operator: string, left: CelType, right: CelType, isExact: boolean): CelType | undefined {
  switch (operator) {
    case '==':
    case '!=':
      return isNumeric(left) && isNumeric(right) ? sameOrNone(left, right) : types.unify(left, right) && bool
    case 'in':
      if (right.kind === 'dyn') return bool
      if (right.kind === 'list') return types.unify(right.element, left) && bool
      if (right.kind === 'map') return types.unify(right.key, left) && bool
      return right.kind === 'object' ? types.unify(string, left) && bool : undefined
    case '<':
    case '<=':
    case '>':
    case '>=':
      if (left.kind === 'dyn' || right.kind === 'dyn') return bool
      if (isNumeric(left) && isNumeric(right)) return bool
      return isOrdered(left) && left.kind === right.kind ? bool : undefined
    default:
      return arithmeticType(operator, left, right, isExact)
  }
}

function sameOrNone(left: CelType, right: CelType): CelType | undefined {
  return left.kind === right.kind ? bool : undefined
}

class Checker {
  readonly issues: Issue[] = []
  readonly inferred = new Map<Expression, CelType>()
  readonly overloads = new Map<Expression, readonly Overload[]>()
  readonly #functions: FunctionTable
  readonly #messageType: MessageTypes
  readonly #isExact: boolean
  #depth = 0
  /** How many calls of `format` enclose the current expression. */
  #formatDepth = 0

  constructor({ functions, messageType, isExact }: CheckRequest) {
    this.#functions = functions
    this.#messageType = messageType
    this.#isExact = isExact
  }

  #fail(expression: Expression, message: string): CelType {
    this.issues.push({ message, position: expression.position })
    return dyn
  }

  #noOverload(expression: Expression, name: string, args: readonly CelType[]): CelType {
    const list = args.map(types.typeName).join(', ')
    return this.#fail(expression, `found no matching overload for '${name}' applied to '(${list})'`)
  }

  check(expression: Expression, scope: DeclaredVariables): CelType {
    if (this.#depth === depthMax) return this.#fail(expression, 'max recursion depth exceeded')
    this.#depth += 1
    const inferred = this.#infer(expression, scope)
    const type = this.#isExact ? inferred : withoutPathNames(inferred)
    this.#depth -= 1
    this.inferred.set(expression, type)
    return type
  }

  #infer(expression: Expression, scope: DeclaredVariables): CelType {
    switch (expression.node) {
      case 'literal':
        return literalType(expression.value)
      case 'name':
        return (
          scope(expression.name) ??
          this.#fail(expression, `undeclared reference to '${expression.name}' (in container '')`)
        )
      case 'select': {
        const operand = this.check(expression.operand, scope)
        const type = this.#field(expression, operand, expression.field)
        return expression.isOptional || operand.kind === 'optional' ? this.#asOptional(type) : type
      }
      case 'has':
        this.#field(expression, this.check(expression.operand, scope), expression.field)
        return bool
      case 'index': {
        const operand = this.check(expression.operand, scope)
        const type = this.#index(expression, operand, this.check(expression.index, scope))
        return expression.isOptional || operand.kind === 'optional' ? this.#asOptional(type) : type
      }
      case 'unary':
        return this.#unary(expression, expression.operator, this.check(expression.operand, scope))
      case 'binary': {
        const left = this.check(expression.left, scope)
        const right = this.check(expression.right, scope)
        const type = binaryType(expression.operator, closed(left), closed(right), this.#isExact)
        const name = expression.operator === 'in' ? '@in' : `_${expression.operator}_`
        return type ?? this.#noOverload(expression, name, [left, right])
      }
      case 'logical':
        return this.#logical(expression, scope)
      default:
        return this.#compound(expression, scope)
    }
  }

  #logical(expression: Expression & { readonly node: 'logical' }, scope: DeclaredVariables): CelType {
    const sides = [this.check(expression.left, scope), this.check(expression.right, scope)]
    if (sides.every((side) => types.isAssignable(bool, side, new Map()))) return bool
    return this.#noOverload(expression, `_${expression.operator}_`, sides)
  }

  #compound(expression: Expression, scope: DeclaredVariables): CelType {
    switch (expression.node) {
      case 'conditional':
        return this.#conditional(expression, scope)
      case 'call': {
        const args = expression.args.map((arg) => this.check(arg, scope))
        return this.#call(expression, this.#functions.overloads(expression.name, false), args)
      }
      case 'method': {
        const formats = expression.name === 'format' ? 1 : 0
        this.#formatDepth += formats
        const args = [expression.receiver, ...expression.args].map((arg) => this.check(arg, scope))
        this.#formatDepth -= formats
        return this.#call(expression, this.#functions.overloads(expression.name, true), args)
      }
      case 'list':
        return types.listOf(this.#common(expression.items, scope))
      case 'message':
        return this.#message(expression, scope)
      case 'map': {
        const key = this.#common(
          expression.entries.map((each) => ({ value: each.key, isOptional: false })),
          scope,
        )
        return types.mapOf(key, this.#common(expression.entries, scope))
      }
      case 'loop':
        return this.#loop(expression, scope)
      case 'bind': {
        const value = this.check(expression.value, scope)
        return this.check(expression.body, withVariable(scope, expression.variable, value))
      }
      case 'optionalMap': {
        const operand = this.check(expression.operand, scope)
        const value = operand.kind === 'optional' ? operand.value : dyn
        const body = this.check(expression.body, withVariable(scope, expression.variable, value))
        return expression.isFlat ? body : types.optionalOf(body)
      }
      default:
        throw new Error(`no such expression: ${expression.node}`)
    }
  }

  #field(expression: Expression, operand: CelType, field: string): CelType {
    switch (operand.kind) {
      case 'dyn':
      case 'parameter':
        return dyn
      case 'optional':
        return this.#field(expression, operand.value, field)
      case 'map':
        return operand.value
      case 'object':
        return (
          operand.fields.get(field)?.type ??
          operand.otherFields ??
          this.#fail(expression, `undefined field '${field}'`)
        )
      case 'opaque':
        if (operand.fields === undefined) break
        return operand.fields.get(field) ?? this.#fail(expression, `undefined field '${field}'`)
      default:
    }
    return this.#fail(expression, `type '${types.typeName(operand)}' does not support field selection`)
  }

  #index(expression: Expression, operand: CelType, index: CelType): CelType {
    switch (operand.kind) {
      case 'dyn':
      case 'parameter':
        return dyn
      case 'optional':
        return this.#index(expression, operand.value, index)
      case 'list':
        if (index.kind === 'int' || types.isUntyped(index) || (isNumeric(index) && !this.#isExact))
          return operand.element
        break
      case 'map':
        if (types.isAssignable(operand.key, index, new Map())) return operand.value
        break
      default:
    }
    return this.#noOverload(expression, '_[_]', [operand, index])
  }

  #unary(expression: Expression, operator: '!' | '-', operand: CelType): CelType {
    if (operand.kind === 'dyn' || operand.kind === 'parameter') return operator === '!' ? bool : dyn
    if (operator === '!' && operand.kind === 'bool') return bool
    if (operator === '-' && (operand.kind === 'int' || operand.kind === 'double')) return operand
    return this.#noOverload(expression, operator === '!' ? '!_' : '-_', [operand])
  }

  #conditional(expression: Expression & { readonly node: 'conditional' }, scope: DeclaredVariables): CelType {
    const { condition, whenTrue, whenFalse } = expression
    const parts = [condition, whenTrue, whenFalse].map((each) => this.check(each, scope))
    const [test = dyn, left = dyn, right = dyn] = parts
    const common = types.isAssignable(bool, test, new Map()) ? types.unify(left, right) : undefined
    return common ?? this.#noOverload(expression, '_?_:_', parts)
  }

  /** The type of a list item, map entry or field. Optional entries are unwrapped. */
  #item({ value, isOptional }: ExpressionItem, scope: DeclaredVariables): CelType {
    const type = this.check(value, scope)
    if (!isOptional || type.kind === 'dyn') return type
    if (type.kind === 'optional') return type.value
    const found = types.typeName(type)
    return this.#fail(value, `expected type 'optional_type(${found})' but found '${found}'`)
  }

  #message(
    { type: name, fields, position }: Expression & { readonly node: 'message' },
    scope: DeclaredVariables,
  ): CelType {
    const type = this.#messageType(name)
    if (type === undefined) {
      this.issues.push({ message: `undeclared reference to '${name}' (in container '')`, position })
    }
    for (const field of fields) {
      const found = this.#item(field, scope)
      if (type === undefined) continue
      const wanted = type.fields.get(field.name)?.type ?? type.otherFields
      if (wanted === undefined) {
        this.#fail(field.value, `undefined field '${field.name}'`)
      } else if (!types.isAssignable(wanted, found, new Map())) {
        const expected = types.typeName(wanted)
        const actual = types.typeName(found)
        const text = `expected type of field '${field.name}' is '${expected}' but provided type is '${actual}'`
        this.#fail(field.value, text)
      }
    }
    return type ?? dyn
  }

  /** The type that all items of a literal share. In a call of `format` they may differ: `['a', 1]`. */
  #common(items: readonly ExpressionItem[], scope: DeclaredVariables): CelType {
    let common: CelType | undefined
    for (const item of items) {
      const type = this.#item(item, scope)
      const next = common === undefined ? type : this.#join(common, type)
      if (next === undefined) {
        const expected = types.typeName(common ?? dyn)
        const found = types.typeName(type)
        return this.#fail(item.value, `expected type '${expected}' but found '${found}'`)
      }
      common = next
    }
    return common ?? unbound
  }

  #join(a: CelType, b: CelType): CelType | undefined {
    if (this.#formatDepth > 0) return types.unify(a, b) ?? dyn
    return this.#isExact && !types.isEquivalent(a, b) ? undefined : types.unify(a, b)
  }

  #call(expression: Expression, overloads: readonly Overload[], args: readonly CelType[]): CelType {
    const name = expression.node === 'call' || expression.node === 'method' ? expression.name : ''
    if (overloads.length === 0) {
      return this.#fail(expression, `undeclared reference to '${name}' (in container '')`)
    }
    const { fitting, result } = resolve(
      overloads.filter(({ isLegacy }) => !(isLegacy && this.#isExact)),
      args,
    )
    // The types of an inexact check may be wrong, so every overload stays possible.
    this.overloads.set(expression, this.#isExact ? fitting : [...fitting, ...overloads])
    if (result !== undefined) return this.#isExact ? exactResult(name, args[0], result) : result
    if (expression.node !== 'method') return this.#noOverload(expression, name, args)
    const [receiver = dyn, ...rest] = args
    const list = rest.map(types.typeName).join(', ')
    return this.#fail(
      expression,
      `found no matching overload for '${name}' applied to '${types.typeName(receiver)}.(${list})'`,
    )
  }

  #loopScope(loop: Loop & Expression, range: CelType, scope: DeclaredVariables): DeclaredVariables {
    const [first = '', second] = loop.variables
    const [key, value] = this.#rangeTypes(loop, range)
    if (second === undefined) return withVariable(scope, first, range.kind === 'list' ? value : key)
    return withVariable(withVariable(scope, first, key), second, value)
  }

  /** The types of the loop variables: index and item for a list, key and value for a map. */
  #rangeTypes(loop: Loop & Expression, range: CelType): readonly [CelType, CelType] {
    switch (range.kind) {
      case 'list':
        return [int, range.element]
      case 'map':
        return [range.key, range.value]
      case 'object':
        return [string, dyn]
      case 'dyn':
      case 'parameter':
        return [dyn, dyn]
      default: {
        const text = `expression of type '${types.typeName(range)}' cannot be range of a comprehension (must be list, map, or dynamic)`
        return [this.#fail(loop.range, text), dyn]
      }
    }
  }

  #loop(loop: Loop & Expression, outer: DeclaredVariables): CelType {
    const range = this.check(loop.range, outer)
    const scope = this.#loopScope(loop, range, outer)
    if (loop.filter !== undefined) this.#expectBool(loop.filter, scope)
    switch (loop.loop) {
      case 'all':
      case 'exists':
      case 'exists_one':
        this.#expectBool(loop.body, scope)
        return bool
      case 'filter':
        this.#expectBool(loop.body, scope)
        // The condition may bind the type of the items, which this checker does not follow.
        return types.listOf(closed(scope(loop.variables[0] ?? '') ?? dyn))
      case 'sortBy': {
        const key = this.check(loop.body, scope)
        if (range.kind === 'map') return this.#fail(loop, 'sortBy can only be applied to a list')
        // A typed key selects one overload, and its result is a list even if the range is untyped.
        return range.kind === 'dyn' && key.kind !== 'dyn' && this.#isExact ? types.listOf(unbound) : range
      }
      case 'transformMap':
        return types.mapOf(scope(loop.variables[0] ?? '') ?? dyn, this.check(loop.body, scope))
      case 'transformMapEntry':
        return this.check(loop.body, scope)
      default:
        return types.listOf(this.check(loop.body, scope))
    }
  }

  #expectBool(expression: Expression, scope: DeclaredVariables): void {
    const type = this.check(expression, scope)
    if (types.isAssignable(bool, type, new Map())) return
    this.#fail(expression, `expected type 'bool' but found '${types.typeName(type)}'`)
  }

  #asOptional(type: CelType): CelType {
    return type.kind === 'optional' && !this.#isExact ? type : types.optionalOf(type)
  }
}

export interface CheckRequest {
  readonly expression: Expression
  readonly scope: DeclaredVariables
  readonly functions: FunctionTable
  readonly messageType: MessageTypes
  readonly isExact: boolean
}

export interface CheckedExpression {
  /** The type of every subexpression. The operands of an expression come before it. */
  readonly types: ReadonlyMap<Expression, CelType>
  /** For each call, the overloads that fit the static types of its arguments. */
  readonly overloads: ReadonlyMap<Expression, readonly Overload[]>
  /** The expression is valid if there are none. */
  readonly issues: readonly Issue[]
}

export function checkExpression(request: CheckRequest): CheckedExpression {
  const checker = new Checker(request)
  checker.check(request.expression, request.scope)
  return { types: checker.inferred, overloads: checker.overloads, issues: checker.issues }
}

/**
 * A recursive descent parser for the full CEL grammar, including optional entries and message literals.
 *
 *     expression → or ? or : expression     or → and || and     and → relation && relation
 *     relation → sum (== != < <= > >= in) sum     sum → product + product     product → unary * unary
 *     unary → !… -… member     member → primary .name .?name .name(…) […] [?…]
 *
 * Source: cel-spec langdef.md; cel-go parser/gen/CEL.g4 and parser/parser.go (limits, positions, messages).
 */
import { CompileError } from './errors.ts'
import type { MapEntry, Expression, MessageField, ExpressionItem } from './expression.ts'
import { expandCall, expandMethod } from './macros.ts'
import { SyntaxIssue, type Token, tokensOf } from './tokens.ts'

/** The maximum nesting depth of an expression. */
const depthMax = 250
const charactersMax = 100_000
const intMax = 9_223_372_036_854_775_807n

const reserved = new Set(
  'as break const continue else for function if import let loop package namespace return var void while'.split(
    ' ',
  ),
)
const relations = new Set(['==', '!=', '<', '<=', '>', '>=', 'in'])
const operandStart =
  "{'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"

export interface KnownNames {
  /** Global functions with dots in their names: `math.greatest`. */
  readonly isFunction: (name: string) => boolean
  /** Types with dots in their names: `google.protobuf.Timestamp`. */
  readonly isType: (name: string) => boolean
}

/** Joins a chain of field selections into a qualified name, which may refer to a function or type. */
function dottedName(expression: Expression): string | undefined {
  if (expression.node === 'name') return expression.name
  if (expression.node !== 'select' || expression.isOptional) return undefined
  const operand = dottedName(expression.operand)
  return operand === undefined ? undefined : `${operand}.${expression.field}`
}

class Parser {
  readonly #tokens: readonly Token[]
  readonly #known: KnownNames
  #next = 0
  #depth = 0

  constructor(text: string, known: KnownNames) {
    this.#tokens = tokensOf(text)
    this.#known = known
  }

  get #token(): Token {
    const token = this.#tokens[this.#next]
    if (token === undefined) throw new Error('read beyond the end')
    return token
  }

  #take(): Token {
    const token = this.#token
    if (token.kind !== 'end') this.#next += 1
    return token
  }

  /** Consumes and returns the next token if it is one of these symbols. */
  #accept(...texts: readonly string[]): Token | undefined {
    const { kind, text } = this.#token
    return kind === 'symbol' && texts.includes(text) ? this.#take() : undefined
  }

  #mismatch(expected: string): SyntaxIssue {
    const { text, position } = this.#token
    return new SyntaxIssue(`Syntax error: mismatched input '${text}' expecting ${expected}`, position)
  }

  #expect(text: string): Token {
    const token = this.#accept(text)
    if (token === undefined) throw this.#mismatch(`'${text}'`)
    return token
  }

  #name(): Token {
    if (this.#token.kind !== 'name') throw this.#mismatch('IDENTIFIER')
    return this.#take()
  }

  whole(): Expression {
    const expression = this.expression()
    if (this.#token.kind === 'end') return expression
    throw this.#mismatch('<EOF>')
  }

  expression(): Expression {
    this.#depth += 1
    if (this.#depth > depthMax) {
      throw new SyntaxIssue(`expression recursion limit exceeded: ${depthMax}`, this.#token.position)
    }
    const condition = this.#or()
    const mark = this.#accept('?')
    if (mark === undefined) {
      this.#depth -= 1
      return condition
    }
    const whenTrue = this.#or()
    this.#expect(':')
    const whenFalse = this.expression()
    this.#depth -= 1
    return { node: 'conditional', condition, whenTrue, whenFalse, position: mark.position }
  }

  #or(): Expression {
    return this.#logical('||', () => this.#logical('&&', () => this.#relation()))
  }

  /** Builds a balanced tree to keep long chains shallow. */
  #logical(operator: '&&' | '||', operand: () => Expression): Expression {
    const first = operand()
    const links: { readonly position: number; readonly operand: Expression }[] = []
    for (let sign = this.#accept(operator); sign !== undefined; sign = this.#accept(operator))
      links.push({ position: sign.position, operand: operand() })
    const balanced = (head: Expression, rest: typeof links): Expression => {
      const middle = rest.length >> 1
      const link = rest[middle]
      if (link === undefined) return head
      const left = balanced(head, rest.slice(0, middle))
      const right = balanced(link.operand, rest.slice(middle + 1))
      return { node: 'logical', operator, left, right, position: link.position }
    }
    return balanced(first, links)
  }

  #binary(signs: readonly string[], operand: () => Expression): Expression {
    let left = operand()
    for (let sign = this.#accept(...signs); sign !== undefined; sign = this.#accept(...signs)) {
      left = { node: 'binary', operator: sign.text, left, right: operand(), position: sign.position }
    }
    return left
  }

  #relation(): Expression {
    const product = (): Expression => this.#binary(['*', '/', '%'], () => this.#unary())
    return this.#binary([...relations], () => this.#binary(['+', '-'], product))
  }

  /** Repeated operators cancel in pairs. A minus directly before a number is part of the literal. */
  #unary(): Expression {
    const sign = this.#accept('!', '-')
    if (sign === undefined) return this.#member(this.#primary())
    const operator = sign.text === '!' ? '!' : '-'
    let count = 1
    while (this.#accept(operator) !== undefined) count += 1
    const { kind, value } = this.#token
    if (operator === '-' && count === 1 && kind === 'literal') {
      if (typeof value === 'bigint' || typeof value === 'number') {
        this.#take()
        return this.#member({ node: 'literal', value: -value, position: sign.position })
      }
    }
    const operand = this.#member(this.#primary())
    return count % 2 === 0 ? operand : { node: 'unary', operator, operand, position: sign.position }
  }

  #member(primary: Expression): Expression {
    let operand = primary
    for (let length = 1; ; length += 1) {
      const sign = this.#accept('.', '[')
      if (sign === undefined) return operand
      if (length > depthMax) throw new SyntaxIssue('max recursion depth exceeded', sign.position)
      const isOptional = this.#accept('?') !== undefined
      operand =
        sign.text === '[' ? this.#index(operand, sign, isOptional) : this.#select(operand, sign, isOptional)
    }
  }

  #index(operand: Expression, { position }: Token, isOptional: boolean): Expression {
    const index = this.expression()
    this.#expect(']')
    return { node: 'index', operand, index, isOptional, position }
  }

  #select(operand: Expression, { position }: Token, isOptional: boolean): Expression {
    const field = this.#name().text
    const open = isOptional ? undefined : this.#accept('(')
    if (open !== undefined) return this.#method(operand, field, open)
    const expression: Expression = { node: 'select', operand, field, isOptional, position }
    const name = dottedName(expression)
    if (name === undefined) return expression
    if (this.#known.isType(name)) return { node: 'name', name, position }
    return this.#accept('{') === undefined ? expression : this.#message(name, position)
  }

  #method(receiver: Expression, name: string, { position }: Token): Expression {
    const args = this.#arguments()
    const macro = expandMethod({ name, receiver, args, position })
    if (macro !== undefined) return { ...macro, position }
    const qualified = `${dottedName(receiver) ?? ''}.${name}`
    if (this.#known.isFunction(qualified)) return { node: 'call', name: qualified, args, position }
    return { node: 'method', name, receiver, args, position }
  }

  #list<T>(end: string, read: () => T): readonly T[] {
    const items: T[] = []
    while (this.#accept(end) === undefined) {
      items.push(read())
      if (this.#accept(',') !== undefined) continue
      this.#expect(end)
      break
    }
    return items
  }

  #arguments(): readonly Expression[] {
    return this.#list(')', () => this.expression())
  }

  #item(): ExpressionItem {
    const isOptional = this.#accept('?') !== undefined
    return { isOptional, value: this.expression() }
  }

  #entry(): MapEntry {
    const isOptional = this.#accept('?') !== undefined
    const key = this.expression()
    this.#expect(':')
    return { isOptional, key, value: this.expression() }
  }

  #field(): MessageField {
    const isOptional = this.#accept('?') !== undefined
    const name = this.#name().text
    this.#expect(':')
    return { isOptional, name, value: this.expression() }
  }

  #message(type: string, position: number): Expression {
    return { node: 'message', type, fields: this.#list('}', () => this.#field()), position }
  }

  #primary(): Expression {
    const { kind, text, position, value } = this.#token
    if (kind === 'literal' && value !== undefined) {
      if (typeof value === 'bigint' && value > intMax) throw new SyntaxIssue('invalid int literal', position)
      this.#take()
      return { node: 'literal', value, position }
    }
    if (kind === 'name') return this.#identifier()
    if (this.#accept('(') !== undefined) {
      const expression = this.expression()
      this.#expect(')')
      return expression
    }
    if (this.#accept('[') !== undefined) {
      return { node: 'list', items: this.#list(']', () => this.#item()), position }
    }
    if (this.#accept('{') !== undefined) {
      return { node: 'map', entries: this.#list('}', () => this.#entry()), position }
    }
    // A leading dot selects the root scope, which is the only scope.
    if (text === '.' && this.#accept('.') !== undefined) return this.#identifier()
    throw this.#mismatch(operandStart)
  }

  #identifier(): Expression {
    const { text: name, position } = this.#name()
    if (reserved.has(name)) throw new SyntaxIssue(`reserved identifier: ${name}`, position)
    if (this.#accept('{') !== undefined) return this.#message(name, position)
    const open = this.#accept('(')
    if (open === undefined) return { node: 'name', name, position }
    const args = this.#arguments()
    const macro = expandCall(name, args, open.position)
    return { ...(macro ?? { node: 'call', name, args }), position: open.position }
  }
}

/** @throws CompileError on a syntax error */
export function parseExpression(text: string, known: KnownNames): Expression {
  try {
    if (text.length > charactersMax) {
      throw new SyntaxIssue(
        `expression code point size exceeds limit: size: ${text.length}, limit ${charactersMax}`,
        0,
      )
    }
    return new Parser(text, known).whole()
  } catch (error) {
    if (!(error instanceof SyntaxIssue)) throw error
    throw new CompileError(text, [{ message: error.message, position: error.position }])
  }
}

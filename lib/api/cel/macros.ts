/**
 * CEL macros: calls that take identifiers and unevaluated expressions as arguments.
 *
 * Source: cel-spec langdef.md (macros); cel-go ext/comprehensions.go (loops with two variables),
 * ext/bindings.go, ext/lists.go.
 */
import type { Expression, LoopKind, ExpressionNode } from './expression.ts'
import { SyntaxIssue } from './tokens.ts'

const loopNames: ReadonlyMap<string, LoopKind> = new Map([
  ['all', 'all'],
  ['exists', 'exists'],
  ['exists_one', 'exists_one'],
  ['existsOne', 'exists_one'],
  ['map', 'map'],
  ['filter', 'filter'],
  ['sortBy', 'sortBy'],
  ['transformList', 'transformList'],
  ['transformMap', 'transformMap'],
  ['transformMapEntry', 'transformMapEntry'],
])

interface LoopShape {
  readonly names: number
  readonly hasFilter: boolean
}

/** The argument layout of a comprehension: variable names, an optional filter, then the body. */
function loopShape(kind: LoopKind, count: number): LoopShape | undefined {
  if (kind === 'map') return count === 2 || count === 3 ? { names: 1, hasFilter: count === 3 } : undefined
  if (kind === 'filter' || kind === 'sortBy') return count === 2 ? { names: 1, hasFilter: false } : undefined
  if (kind.startsWith('transform')) {
    return count === 3 || count === 4 ? { names: 2, hasFilter: count === 4 } : undefined
  }
  return count === 2 || count === 3 ? { names: count - 1, hasFilter: false } : undefined
}

function variableOf(expression: Expression | undefined, position: number): string {
  if (expression?.node === 'name') return expression.name
  throw new SyntaxIssue('argument must be a simple name', expression?.position ?? position)
}

export interface MethodCall {
  readonly name: string
  readonly receiver: Expression
  readonly args: readonly Expression[]
  readonly position: number
}

function expandLoop(
  kind: LoopKind,
  { name, receiver, args, position }: MethodCall,
): ExpressionNode | undefined {
  const shape = loopShape(kind, args.length)
  const body = args.at(-1)
  if (shape === undefined || body === undefined) return undefined
  const variables = args.slice(0, shape.names).map((arg) => variableOf(arg, position))
  if (variables.length === 2 && variables[0] === variables[1]) {
    throw new SyntaxIssue(`duplicate variable name: ${variables[0]}`, args[1]?.position ?? position)
  }
  const filter = shape.hasFilter ? args.at(-2) : undefined
  return { node: 'loop', loop: kind, name, range: receiver, variables, filter, body }
}

/**
 * Expands `receiver.name(…)` if it is a macro.
 * @throws SyntaxIssue if a variable is not a simple name
 */
export function expandMethod(call: MethodCall): ExpressionNode | undefined {
  const { name, receiver, args, position } = call
  const kind = loopNames.get(name)
  if (kind !== undefined) return expandLoop(kind, call)
  const [first, second, third] = args
  if (name === 'bind' && receiver.node === 'name' && receiver.name === 'cel' && second && third) {
    return { node: 'bind', variable: variableOf(first, position), value: second, body: third }
  }
  if ((name === 'optMap' || name === 'optFlatMap') && second && third === undefined) {
    const isFlat = name === 'optFlatMap'
    return {
      node: 'optionalMap',
      operand: receiver,
      variable: variableOf(first, position),
      body: second,
      isFlat,
    }
  }
  return undefined
}

/** Expands `name(…)` if it is a macro. @throws SyntaxIssue */
export function expandCall(
  name: string,
  args: readonly Expression[],
  position: number,
): ExpressionNode | undefined {
  const [first] = args
  if (name !== 'has' || args.length !== 1 || first === undefined) return undefined
  if (first.node !== 'select') throw new SyntaxIssue('invalid argument to has() macro', position)
  return { node: 'has', operand: first.operand, field: first.field }
}

/** Finds compressed idioms that oxlint has no rule for. oxlint itself refuses `void` in an expression. */
import ts from 'typescript'
import { isNeedlessCondition } from './needless-conditions.ts'

export interface CompressedIdiom {
  readonly line: number
  readonly advice: string
}

export function findIdioms(file: ts.SourceFile, checker: ts.TypeChecker): readonly CompressedIdiom[] {
  const found: CompressedIdiom[] = []
  const visit = (node: ts.Node): void => {
    const advice = adviceFor(node, checker)
    if (advice !== undefined) {
      const { line } = file.getLineAndCharacterOfPosition(node.getStart(file))
      found.push({ line: line + 1, advice })
    }
    ts.forEachChild(node, visit)
  }
  visit(file)
  return found
}

function adviceFor(node: ts.Node, checker: ts.TypeChecker): string | undefined {
  if (isParallelDeclaration(node) || isParallelAssignment(node))
    return 'several values in one statement: write a statement for each'
  if (isNeedlessCondition(node, checker)) return 'every stored object has this field: remove the `?.` or `??`'
  if (hasMixedBraces(node)) return 'only some branches of this if/else have braces: give braces to all'
  if (!ts.isCallExpression(node)) return undefined
  if (hasSharedTestOptions(node)) return "tap's --grep changes a test's options: pass a copy of them"
  if (ts.isIdentifier(node.expression) && node.expression.text === 'Object')
    return 'Object(value) switches off type checking: use messageOf, codeOf or propertiesOf'
  if (isIgnoredProperty(node)) return 'a property runs asynchronously: await fc.assert'
  if (isFilteringFlatMap(node, checker)) return 'flatMap as a filter: use filter and map, or a loop'
  return undefined
}

/** `const [a, b] = [x, y]` or `const [a, b] = [x, y].map(f)`. */
function isParallelDeclaration(node: ts.Node): boolean {
  if (!ts.isVariableDeclaration(node) || !ts.isArrayBindingPattern(node.name) || !node.initializer)
    return false
  const value = unwrapped(node.initializer)
  return isFixedList(receiverOf(value, 'map') ?? value)
}

/** `[a, b] = [x, y]`. */
function isParallelAssignment(node: ts.Node): boolean {
  if (!ts.isBinaryExpression(node) || node.operatorToken.kind !== ts.SyntaxKind.EqualsToken) return false
  return ts.isArrayLiteralExpression(node.left) && isFixedList(unwrapped(node.right))
}

/** `if (a) { … } else b()`, or the reverse. An `else if` is compared with the branch before it. */
function hasMixedBraces(node: ts.Node): boolean {
  if (!ts.isIfStatement(node) || !node.elseStatement) return false
  const next = ts.isIfStatement(node.elseStatement) ? node.elseStatement.thenStatement : node.elseStatement
  return ts.isBlock(node.thenStatement) !== ts.isBlock(next)
}

/**
 * `t.test(name, options, body)`. If another test has the same object, it is skipped together with this one.
 */
function hasSharedTestOptions(call: ts.CallExpression): boolean {
  const [, options, body] = call.arguments
  return (
    receiverOf(call, 'test') !== undefined &&
    options !== undefined &&
    body !== undefined &&
    ts.isIdentifier(options)
  )
}

/** `fc.assert(…)` as a statement. oxlint allows floating promises in tests, because `t.test` returns one. */
function isIgnoredProperty(call: ts.CallExpression): boolean {
  return ts.isExpressionStatement(call.parent) && receiverOf(call, 'assert')?.getText() === 'fc'
}

/** Whether the callback sometimes returns `[]`, and never returns more than one item. */
function isFilteringFlatMap(call: ts.CallExpression, checker: ts.TypeChecker): boolean {
  const [callback] = call.arguments
  if (!receiverOf(call, 'flatMap') || !callback || !ts.isArrowFunction(callback)) return false
  const returned = ts.isBlock(callback.body) ? returnedBy(callback.body) : [callback.body]
  const results = returned.flatMap(alternativesOf)
  const hasEmptyResult = results.some((result) => isFixedList(result) && result.elements.length === 0)
  return hasEmptyResult && results.every((result) => isAtMostOneItem(result, checker))
}

function isAtMostOneItem(result: ts.Expression, checker: ts.TypeChecker): boolean {
  if (ts.isArrayLiteralExpression(result)) return isFixedList(result) && result.elements.length <= 1
  const type = checker.getNonNullableType(checker.getTypeAtLocation(result))
  if (type.flags & (ts.TypeFlags.Any | ts.TypeFlags.Unknown)) return false
  const members = type.isUnion() ? type.types : [type]
  return !members.some((member) => checker.isArrayLikeType(member))
}

/** The expressions of the `return` statements, without those of nested functions. */
function returnedBy(body: ts.Block): readonly ts.Expression[] {
  const returned: ts.Expression[] = []
  const visit = (node: ts.Node): void => {
    if (ts.isReturnStatement(node) && node.expression) returned.push(node.expression)
    if (!ts.isFunctionLike(node)) ts.forEachChild(node, visit)
  }
  visit(body)
  return returned
}

/** The operands of `?:` and `??` that can become the expression's value. */
function alternativesOf(expression: ts.Expression): readonly ts.Expression[] {
  const value = unwrapped(expression)
  if (ts.isConditionalExpression(value)) return [value.whenTrue, value.whenFalse].flatMap(alternativesOf)
  if (ts.isBinaryExpression(value) && value.operatorToken.kind === ts.SyntaxKind.QuestionQuestionToken)
    return [value.left, value.right].flatMap(alternativesOf)
  return [value]
}

/** The `x` of `x.method(…)`. */
function receiverOf(expression: ts.Expression, method: string): ts.Expression | undefined {
  if (!ts.isCallExpression(expression) || !ts.isPropertyAccessExpression(expression.expression))
    return undefined
  const callee = expression.expression
  return callee.name.text === method ? unwrapped(callee.expression) : undefined
}

function isFixedList(expression: ts.Expression): expression is ts.ArrayLiteralExpression {
  return ts.isArrayLiteralExpression(expression) && !expression.elements.some(ts.isSpreadElement)
}

function unwrapped(expression: ts.Expression): ts.Expression {
  const isWrapper = ts.isParenthesizedExpression(expression) || ts.isAsExpression(expression)
  return isWrapper ? unwrapped(expression.expression) : expression
}

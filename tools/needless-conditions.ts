/**
 * Finds `?.` and `??` on a field that every stored object has. oxlint's rule for needless conditions would
 * also refuse the checks of untrusted input, and of a signal after an `await`.
 */
import ts from 'typescript'
import { guaranteedFields } from './api-schema/guaranteed-fields.ts'

const metadataFields = ['metadata', 'name', 'namespace', 'uid', 'resourceVersion', 'creationTimestamp']
/** Only these names are resolved, because resolving all would take as long as the type check. */
const candidates = new Set([...metadataFields, ...Object.values(guaranteedFields).flat()])
const persistedTypes = /lib\/api\/(generated\/persisted|meta\/persisted-meta)\.ts$/

export function isNeedlessCondition(node: ts.Node, checker: ts.TypeChecker): boolean {
  if (ts.isPropertyAccessExpression(node) && node.questionDotToken)
    return isGuaranteed(node.expression, checker)
  if (!ts.isBinaryExpression(node) || node.operatorToken.kind !== ts.SyntaxKind.QuestionQuestionToken)
    return false
  return !ts.isOptionalChain(node.left) && isGuaranteed(node.left, checker)
}

function isGuaranteed(expression: ts.Expression, checker: ts.TypeChecker): boolean {
  const field = fieldReadBy(expression, checker)
  if (field === undefined || field.flags & ts.SymbolFlags.Optional) return false
  const declarations = field.declarations ?? []
  const isPersisted = declarations.some((one) => persistedTypes.test(one.getSourceFile().fileName))
  const type = checker.getTypeOfSymbol(field)
  return isPersisted && checker.getNonNullableType(type) === type
}

/** The field of `object.field`, or the one from which the variable was destructured. */
function fieldReadBy(expression: ts.Expression, checker: ts.TypeChecker): ts.Symbol | undefined {
  if (ts.isPropertyAccessExpression(expression))
    return candidates.has(expression.name.text) ? checker.getSymbolAtLocation(expression.name) : undefined
  if (!ts.isIdentifier(expression) || !candidates.has(expression.text)) return undefined
  const declaration = checker.getSymbolAtLocation(expression)?.valueDeclaration
  if (!declaration || !ts.isBindingElement(declaration) || declaration.propertyName) return undefined
  const type = checker.getTypeAtLocation(expression)
  if (checker.getNonNullableType(type) !== type) return undefined
  return checker.getTypeAtLocation(declaration.parent).getProperty(expression.text)
}

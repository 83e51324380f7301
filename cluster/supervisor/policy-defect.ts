/**
 * Decides whether a policy's validation is defective, after its evaluation has failed for one pod. One
 * failure does not prove a defect: a rule such as `object.spec.securityContext.runAsNonRoot` denies a pod
 * without that field by failing, and admits other pods.
 */
import { namedResources, typeWarnings } from '../../lib/api/admissionregistration/type-checking.ts'
import { definitionType } from '../../lib/api/cel/definition-type.ts'
import { CompileError } from '../../lib/api/cel/errors.ts'
import type { Expression } from '../../lib/api/cel/expression.ts'
import { parseExpression } from '../../lib/api/cel/parser.ts'
import { compile } from '../../lib/api/cel/program.ts'
import { type CelType, dyn } from '../../lib/api/cel/types.ts'
import { pods } from '../../lib/api/core/pod.ts'
import type { ValidatingAdmissionPolicy } from '../../lib/api/types.ts'

/**
 * `proven`: the validation fails for every pod. `likely`: the policy applies only to pods, and the expression
 * does not type-check against the Pod schema. Pure.
 */
export function defectOf(policy: ValidatingAdmissionPolicy, index: number): 'proven' | 'likely' | 'none' {
  const { spec = {} } = policy
  const expression = spec.validations?.[index]?.expression
  if (expression === undefined) return 'none'
  const type = definitionType(pods.definition)
  const tree = parseExpression(expression, { isFunction: () => false, isType: () => false })
  if (isIndependentOfRequest(expression) || typeOf(tree, type) === 'fails') return 'proven'
  const alone = { ...policy, spec: { ...spec, validations: [{ expression }] } }
  return namedResources(spec).length === 1 && typeWarnings(alone, [{ ...pods, type }]).length > 0
    ? 'likely'
    : 'none'
}

function isIndependentOfRequest(expression: string): boolean {
  try {
    compile(expression, { variables: new Map([['params', dyn]]) })
    return true
  } catch (error) {
    if (error instanceof CompileError) return false
    throw error
  }
}

/**
 * `fails` if every evaluation selects a field that `object` cannot have. Unlike the type checker, it ignores
 * the operands that can be skipped, such as the branch for another kind.
 */
function typeOf(expression: Expression, object: CelType): CelType | 'fails' {
  const needing = (...operands: readonly Expression[]) =>
    operands.some((operand) => typeOf(operand, object) === 'fails') ? 'fails' : dyn
  switch (expression.node) {
    case 'name':
      return expression.name === 'object' ? object : dyn
    case 'select': {
      const parent = typeOf(expression.operand, object)
      if (parent === 'fails') return parent
      if (parent.kind !== 'object' || expression.isOptional) return dyn
      const field = parent.fields.get(expression.field) ?? parent.fields.get(`__${expression.field}__`)
      return field?.type ?? parent.otherFields ?? 'fails'
    }
    case 'has':
    case 'index':
    case 'unary':
      return needing(expression.operand)
    case 'binary':
      return needing(expression.left, expression.right)
    case 'call':
      return needing(...expression.args)
    case 'method':
      return needing(expression.receiver)
    case 'loop':
      return needing(expression.range)
    default:
      return dyn
  }
}

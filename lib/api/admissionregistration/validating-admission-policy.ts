/** ValidatingAdmissionPolicy (admissionregistration.k8s.io/v1): validates requests with CEL expressions. */
import type { Features } from '../features.ts'
import { allMetadata, type Column } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEach, collect, type Problems } from '../meta/field-checks.ts'
import { duplicate, type FieldError, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { ValidatingAdmissionPolicy, ValidatingAdmissionPolicySpec, Validation } from '../types.ts'
import { compileCondition, expressionProblems } from './expressions.ts'
import { compileAnnotation, compileMessage, type VariableTypes } from './policy-program.ts'
import { paramKindColumn, setPolicyDefaults, validatePolicy } from './policy-validation.ts'

const reasons = ['Forbidden', 'Invalid', 'RequestEntityTooLarge']

function validateValidation(
  validation: Validation,
  at: string,
  types: VariableTypes,
  { isLenient, minor }: Features,
): FieldError[] {
  const { message = '', messageExpression = '', reason } = validation
  const expression = validation.expression ?? ''
  const problems = expressionProblems(expression, `${at}.expression`, () =>
    compileCondition(expression, types),
  )
  if (message !== '' && message.trim() === '') {
    problems.push(invalidValue(`${at}.message`, message, 'must be non-empty if specified'))
  } else if (message.trim().includes('\n')) {
    problems.push(invalidValue(`${at}.message`, message, 'must not contain line breaks'))
  }
  if (messageExpression !== '') {
    const check = () => compileMessage(messageExpression, types)
    problems.push(...expressionProblems(messageExpression, `${at}.messageExpression`, check))
  }
  // The API's documentation lists this reason, and Skedia 0.3.0 accepted it.
  const isTolerated = reason === 'Unauthorized' && isLenient && minor < 34
  if (reason !== undefined && !reasons.includes(reason) && !isTolerated)
    problems.push(notSupported(`${at}.reason`, reason, reasons))
  return problems
}

function validateAnnotations(spec: ValidatingAdmissionPolicySpec, types: VariableTypes): FieldError[] {
  const seen = new Set<string>()
  return (spec.auditAnnotations ?? []).flatMap(({ key, valueExpression }, index) => {
    const at = `spec.auditAnnotations[${index}]`
    const problems =
      (key ?? '') === ''
        ? [required(`${at}.key`)]
        : qualifiedNameProblems(key).map((problem) => invalidValue(`${at}.key`, key, problem))
    if (seen.has(key)) problems.push(duplicate(`${at}.key`, key))
    seen.add(key)
    const check = () => compileAnnotation(valueExpression, types)
    return [...problems, ...expressionProblems(valueExpression ?? '', `${at}.valueExpression`, check)]
  })
}

function validate({ spec = {} }: ValidatingAdmissionPolicy, features: Features): Problems {
  return collect(
    !spec.validations?.length &&
      !spec.auditAnnotations?.length &&
      required('spec.validations', 'validations or auditAnnotations must contain at least one item'),
    validatePolicy(spec, (types) =>
      collect(
        checkEach('spec.validations', spec.validations, (at, validation) =>
          validateValidation(validation, at, types, features),
        ),
        validateAnnotations(spec, types),
      ),
    ),
  )
}

const columns: readonly Column<ValidatingAdmissionPolicy>[] = [
  nameColumn(),
  column('Validations', 'Number of expressions.', ({ spec }) => (spec?.validations ?? []).length, {
    type: 'integer',
  }),
  paramKindColumn,
  ageColumn(),
]

export const validatingAdmissionPolicies = defineKind<ValidatingAdmissionPolicy>({
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  kind: 'ValidatingAdmissionPolicy',
  resource: 'validatingadmissionpolicies',
  namespaced: false,
  definition: 'io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicy',
  statusKeeps: allMetadata,
  categories: ['api-extensions'],
  hasStatus: true,
  hasGeneration: true,
  updatesUnconditionally: false,
  setDefaults: setPolicyDefaults,
  validate,
  columns,
})

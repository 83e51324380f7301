/** ValidatingAdmissionPolicy (admissionregistration.k8s.io/v1): validates requests with CEL expressions. */
import type { Features } from '../features.ts'
import { allMetadata, type TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import {
  checkEach,
  checkEnum,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { ValidatingAdmissionPolicy, Validation } from '../types.ts'
import { compileMatchCondition, expressionProblems } from './expressions.ts'
import { compileAnnotation, compileMessage, type VariableTypes } from './policy-program.ts'
import { paramKindColumn, setPolicyDefaults, validatePolicy } from './policy-validation.ts'

const reasons = ['Forbidden', 'Invalid', 'RequestEntityTooLarge']

function validateValidation(
  at: string,
  validation: Partial<Validation>,
  types: VariableTypes,
  features: Features,
): FieldErrors {
  const { expression = '', message = '', messageExpression = '', reason } = validation
  // The API's documentation lists this reason, and Skedia 0.3.0 accepted it.
  const isTolerated = reason === 'Unauthorized' && features.isLenient && features.minor < 34
  return collect(
    expressionProblems(expression, `${at}.expression`, features, () =>
      compileMatchCondition(expression, types),
    ),
    message !== '' &&
      message.trim() === '' &&
      invalidValue(`${at}.message`, message, 'must be non-empty if specified'),
    message.trim().includes('\n') && invalidValue(`${at}.message`, message, 'must not contain line breaks'),
    messageExpression !== '' &&
      expressionProblems(messageExpression, `${at}.messageExpression`, features, () =>
        compileMessage(messageExpression, types),
      ),
    !isTolerated && checkEnum(`${at}.reason`, reason, reasons),
  )
}

function validate({ spec = {} }: ValidatingAdmissionPolicy, features: Features): FieldErrors {
  return collect(
    !spec.validations?.length &&
      !spec.auditAnnotations?.length &&
      required('spec.validations', 'validations or auditAnnotations must contain at least one item'),
    validatePolicy(spec, features, (types) =>
      collect(
        checkEach('spec.validations', spec.validations, (at, validation) =>
          validateValidation(at, validation, types, features),
        ),
        checkEach('spec.auditAnnotations', spec.auditAnnotations, (at, { key, valueExpression }) =>
          collect(
            requireText(`${at}.key`, key, qualifiedNameProblems),
            expressionProblems(valueExpression ?? '', `${at}.valueExpression`, features, () =>
              compileAnnotation(valueExpression, types),
            ),
          ),
        ),
        checkUnique('spec.auditAnnotations', spec.auditAnnotations, 'key'),
      ),
    ),
  )
}

const columns: readonly TableColumn<ValidatingAdmissionPolicy>[] = [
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

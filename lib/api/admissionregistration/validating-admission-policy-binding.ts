/** ValidatingAdmissionPolicyBinding (admissionregistration.k8s.io/v1): sets a policy's scope and actions. */
import { checkEach, checkEnum, checkUnique, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { ValidatingAdmissionPolicyBinding } from '../types.ts'
import { policyBindingColumns, setPolicyBindingDefaults, validatePolicyBinding } from './policy-validation.ts'

const actions = ['Audit', 'Deny', 'Warn']

function validate({ spec = {} }: ValidatingAdmissionPolicyBinding): FieldErrors {
  const field = 'spec.validationActions'
  const chosen = spec.validationActions ?? []
  const text =
    'must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)'
  return collect(
    chosen.length === 0 && required(field),
    checkEach(field, chosen, (at, action) => checkEnum(at, action, actions)),
    checkUnique(field, chosen),
    chosen.includes('Deny') && chosen.includes('Warn') && invalidValue(field, chosen, text),
    validatePolicyBinding(spec),
  )
}

export const validatingAdmissionPolicyBindings = defineKind<ValidatingAdmissionPolicyBinding>({
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  kind: 'ValidatingAdmissionPolicyBinding',
  resource: 'validatingadmissionpolicybindings',
  namespaced: false,
  definition: 'io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicyBinding',
  categories: ['api-extensions'],
  hasGeneration: true,
  updatesUnconditionally: false,
  setDefaults: setPolicyBindingDefaults,
  validate,
  columns: policyBindingColumns,
})

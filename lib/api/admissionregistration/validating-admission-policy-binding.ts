/** ValidatingAdmissionPolicyBinding (admissionregistration.k8s.io/v1): sets a policy's scope and actions. */
import { duplicate, type FieldError, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { ValidatingAdmissionPolicyBinding } from '../types.ts'
import { policyBindingColumns, setPolicyBindingDefaults, validatePolicyBinding } from './policy-validation.ts'

const actions = ['Audit', 'Deny', 'Warn']

function validate({ spec }: ValidatingAdmissionPolicyBinding): readonly FieldError[] {
  const chosen = spec?.validationActions ?? []
  const problems: FieldError[] = []
  if (chosen.length === 0) problems.push(required('spec.validationActions'))
  chosen.forEach((action, index) => {
    const at = `spec.validationActions[${index}]`
    if (!actions.includes(action)) problems.push(notSupported(at, action, actions))
    else if (chosen.indexOf(action) < index) problems.push(duplicate(at, action))
  })
  if (chosen.includes('Deny') && chosen.includes('Warn')) {
    problems.push(
      invalidValue(
        'spec.validationActions',
        chosen,
        'must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)',
      ),
    )
  }
  return [...problems, ...validatePolicyBinding(spec ?? {})]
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

/**
 * MutatingAdmissionPolicyBinding (admissionregistration.k8s.io/v1): applies a mutating policy to
 * resources.
 */
import { collect } from '../meta/field-checks.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { MutatingAdmissionPolicyBinding } from '../types.ts'
import { forbidDeletions } from './match-validation.ts'
import { policyBindingColumns, setPolicyBindingDefaults, validatePolicyBinding } from './policy-validation.ts'

function setDefaults(binding: MutatingAdmissionPolicyBinding): MutatingAdmissionPolicyBinding {
  const paramRef =
    binding.spec?.paramRef && withDefaults(binding.spec.paramRef, { parameterNotFoundAction: 'Deny' })
  return setPolicyBindingDefaults(withFields(binding, { spec: withFields(binding.spec ?? {}, { paramRef }) }))
}

export const mutatingAdmissionPolicyBindings = defineKind<MutatingAdmissionPolicyBinding>({
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  gate: 'MutatingAdmissionPolicy',
  kind: 'MutatingAdmissionPolicyBinding',
  resource: 'mutatingadmissionpolicybindings',
  namespaced: false,
  definition: 'io.k8s.api.admissionregistration.v1.MutatingAdmissionPolicyBinding',
  categories: ['api-extensions'],
  hasGeneration: true,
  updatesUnconditionally: false,
  setDefaults,
  validate: ({ spec = {} }) =>
    collect(validatePolicyBinding(spec), forbidDeletions('spec.matchResources', spec.matchResources)),
  columns: policyBindingColumns,
})

/** MutatingAdmissionPolicy (admissionregistration.k8s.io/v1): mutates objects with CEL expressions. */
import type { Features } from '../features.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEach, collect, type FieldErrors, requireEnum } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { MutatingAdmissionPolicy, Mutation } from '../types.ts'
import { expressionProblems } from './expressions.ts'
import { forbidDeletions, reinvocationPolicies } from './match-validation.ts'
import { compileMutation } from './mutation-program.ts'
import type { VariableTypes } from './policy-program.ts'
import { paramKindColumn, setPolicyDefaults, validatePolicy } from './policy-validation.ts'

function validateMutation(
  at: string,
  mutation: Mutation,
  types: VariableTypes,
  features: Features,
): FieldErrors {
  const { patchType } = mutation
  const unknown = requireEnum(`${at}.patchType`, patchType, ['ApplyConfiguration', 'JSONPatch'])
  if (unknown.length > 0) return unknown
  const own = patchType === 'JSONPatch' ? 'jsonPatch' : 'applyConfiguration'
  const other = patchType === 'JSONPatch' ? 'applyConfiguration' : 'jsonPatch'
  const patch = mutation[own]
  return collect(
    patch
      ? expressionProblems(
          patch.expression ?? '',
          `${at}.${own}.expression`,
          features,
          () => compileMutation(mutation, types).program,
        )
      : required(`${at}.${own}`, `must be specified when patchType is ${patchType}`),
    mutation[other] &&
      invalidValue(`${at}.${other}`, mutation[other], `must not be specified when patchType is ${patchType}`),
  )
}

function validate({ spec = {} }: MutatingAdmissionPolicy, features: Features): FieldErrors {
  return collect(
    validatePolicy(spec, features, (types) =>
      checkEach('spec.mutations', spec.mutations, (at, mutation) =>
        validateMutation(at, mutation, types, features),
      ),
    ),
    forbidDeletions('spec.matchConstraints', spec.matchConstraints),
    !spec.mutations?.length && required('spec.mutations', 'mutations must contain at least one item'),
    requireEnum('spec.reinvocationPolicy', spec.reinvocationPolicy, reinvocationPolicies),
  )
}

export const mutatingAdmissionPolicies = defineKind<MutatingAdmissionPolicy>({
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  gate: 'MutatingAdmissionPolicy',
  kind: 'MutatingAdmissionPolicy',
  resource: 'mutatingadmissionpolicies',
  namespaced: false,
  definition: 'io.k8s.api.admissionregistration.v1.MutatingAdmissionPolicy',
  categories: ['api-extensions'],
  hasGeneration: true,
  updatesUnconditionally: false,
  setDefaults: setPolicyDefaults,
  validate,
  columns: [
    nameColumn(),
    column('Mutations', 'Number of expressions.', ({ spec }) => spec?.mutations?.length ?? 0, {
      type: 'integer',
    }),
    paramKindColumn,
    ageColumn(),
  ],
})

/**
 * Defaulting and validation shared by admission policies and their bindings.
 *
 * Source: kubernetes pkg/apis/admissionregistration/validation/validation.go.
 */
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, unset } from '../meta/columns.ts'
import {
  checkEnum,
  checkText,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { forbiddenField, required } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { dns1035LabelProblems, dns1123SubdomainProblems, pathSegmentProblems } from '../meta/names.ts'
import { parseApiVersion } from '../meta/owner.ts'
import type { ObjectMeta, ParamRef, ValidatingAdmissionPolicyBindingSpec, Variable } from '../types.ts'
import { expressionProblems, validateMatchConditions } from './expressions.ts'
import { failurePolicies, validateMatchResources } from './match-validation.ts'
import {
  type VariableScope,
  variableScope,
  type PolicySpec,
  policyVariableTypes,
  type VariableTypes,
} from './policy-program.ts'
import { setMatchDefaults } from './webhook-configuration.ts'

export type BindingSpec = Omit<ValidatingAdmissionPolicyBindingSpec, 'validationActions'>

export interface AdmissionPolicy<Spec extends PolicySpec = PolicySpec> {
  readonly metadata: ObjectMeta
  readonly spec?: Spec | undefined
}

export interface PolicyBinding<Spec extends BindingSpec = BindingSpec> {
  readonly metadata: ObjectMeta
  readonly spec?: Spec | undefined
}

export function setPolicyDefaults<P extends AdmissionPolicy>(policy: P): P {
  const spec = withDefaults<PolicySpec>(policy.spec ?? {}, { failurePolicy: 'Fail' })
  const matchConstraints = spec.matchConstraints && setMatchDefaults(spec.matchConstraints)
  return withFields<P, AdmissionPolicy>(policy, { spec: withFields(spec, { matchConstraints }) })
}

export function setPolicyBindingDefaults<B extends PolicyBinding>(binding: B): B {
  const { spec } = binding
  if (!spec?.matchResources) return binding
  return withFields<B, PolicyBinding>(binding, {
    spec: withFields(spec, { matchResources: setMatchDefaults(spec.matchResources) }),
  })
}

/** `checkOwn` validates the policy's remaining expressions. It runs only if the variables compile. */
export function validatePolicy(
  spec: PolicySpec,
  features: Features,
  checkOwn: (types: VariableTypes) => FieldErrors,
): FieldErrors {
  const { matchConstraints: match, paramKind } = spec
  const base = policyVariableTypes(spec)
  const scope = variableScope(base)
  const ofVariables = variableProblems(spec.variables ?? [], scope, features)
  return collect(
    checkEnum('spec.failurePolicy', spec.failurePolicy, failurePolicies),
    paramKind && requireText('spec.paramKind.apiVersion', paramKind.apiVersion, apiVersionProblems),
    paramKind &&
      requireText('spec.paramKind.kind', paramKind.kind, (kind) => dns1035LabelProblems(kind.toLowerCase())),
    !match?.resourceRules?.length && required(`spec.matchConstraints${match ? '.resourceRules' : ''}`),
    validateMatchResources('spec.matchConstraints', match),
    validateMatchConditions(spec.matchConditions, 'spec.matchConditions', features, base),
    ofVariables.length > 0 ? ofVariables : checkOwn(scope.types),
  )
}

export function validatePolicyBinding({ policyName, paramRef, matchResources }: BindingSpec): FieldErrors {
  return collect(
    requireText('spec.policyName', policyName, dns1123SubdomainProblems),
    paramRef && paramRefProblems('spec.paramRef', paramRef),
    validateMatchResources('spec.matchResources', matchResources),
  )
}

export const paramKindColumn: TableColumn<AdmissionPolicy> = column(
  'ParamKind',
  'Kind of the parameter resource.',
  ({ spec }) => (spec?.paramKind ? `${spec.paramKind.apiVersion ?? ''}/${spec.paramKind.kind ?? ''}` : unset),
)

export const policyBindingColumns: readonly TableColumn<PolicyBinding>[] = [
  nameColumn(),
  column('PolicyName', 'Name of the bound policy.', ({ spec }) => spec?.policyName ?? ''),
  column('ParamRef', 'Reference to the policy parameters.', ({ spec }) =>
    spec?.paramRef?.name === undefined ? unset : `${spec.paramRef.namespace ?? '*'}/${spec.paramRef.name}`,
  ),
  ageColumn(),
]

function apiVersionProblems(apiVersion: string): readonly string[] {
  const { group, version } = parseApiVersion(apiVersion)
  return [...(group === '' ? [] : dns1123SubdomainProblems(group)), ...dns1035LabelProblems(version)]
}

function variableProblems(
  variables: readonly Variable[],
  scope: VariableScope,
  features: Features,
): FieldErrors {
  return variables.flatMap(({ name, expression }, index) =>
    collect(
      requireText(`spec.variables[${index}].name`, name, (text) =>
        /^[_a-zA-Z]\w*$/.test(text) ? [] : ['name is not a valid CEL identifier'],
      ),
      expressionProblems(expression ?? '', `spec.variables[${index}].expression`, features, () =>
        scope.add({ name, expression }),
      ),
    ),
  )
}

function paramRefProblems(at: string, { name, selector, parameterNotFoundAction }: ParamRef): FieldErrors {
  return collect(
    checkText(`${at}.name`, name, pathSegmentProblems),
    name !== undefined &&
      selector &&
      ['name', 'selector'].map((field) =>
        forbiddenField(`${at}.${field}`, 'name and selector are mutually exclusive'),
      ),
    !name && !selector && required(at, 'one of name or selector must be specified'),
    validateLabelSelector(selector, `${at}.selector`),
    requireEnum(`${at}.parameterNotFoundAction`, parameterNotFoundAction, ['Allow', 'Deny']),
  )
}

/** IngressClass (networking.k8s.io/v1): names the controller that implements an Ingress. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import type { FieldError } from '../meta/field-error.ts'
import { forbiddenField, invalidValue, notSupported, required, tooLong } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123LabelProblems, domainPathProblems } from '../meta/names.ts'
import type { IngressClass, IngressClassParametersReference } from '../types.ts'
import { referenceProblems } from './reference-validation.ts'

const controllerLengthMax = 250
const scopes = ['Cluster', 'Namespace']

function setDefaults(ingressClass: IngressClass): IngressClass {
  const parameters = ingressClass.spec?.parameters
  if (ingressClass.spec === undefined || parameters === undefined) return ingressClass
  return withFields(ingressClass, {
    spec: withFields(ingressClass.spec, { parameters: withDefaults(parameters, { scope: 'Cluster' }) }),
  })
}

function validate({ spec }: IngressClass): readonly FieldError[] {
  const controller = spec?.controller ?? ''
  const field = 'spec.controller'
  const problems: FieldError[] = []
  if (controller === '') problems.push(required(field))
  else {
    if (controller.length > controllerLengthMax) problems.push(tooLong(field, controllerLengthMax))
    problems.push(...domainPathProblems(controller).map((text) => invalidValue(field, controller, text)))
  }
  return spec?.parameters === undefined ? problems : [...problems, ...validateParameters(spec.parameters)]
}

function validateParameters(parameters: IngressClassParametersReference): readonly FieldError[] {
  const at = 'spec.parameters'
  const { scope = '', namespace } = parameters
  const problems = [...referenceProblems(parameters, at)]
  if (scope === '') return [...problems, required(`${at}.scope`)]
  if (!scopes.includes(scope)) return [...problems, notSupported(`${at}.scope`, scope, scopes)]
  if (scope === 'Cluster')
    return namespace === undefined
      ? problems
      : [...problems, forbiddenField(`${at}.namespace`, "`parameters.scope` is set to 'Cluster'")]
  if (namespace === undefined)
    return [...problems, required(`${at}.namespace`, "`parameters.scope` is set to 'Namespace'")]
  const texts = dns1123LabelProblems(namespace)
  return [...problems, ...texts.map((text) => invalidValue(`${at}.namespace`, namespace, text))]
}

function parametersText({ spec }: IngressClass): string {
  const parameters = spec?.parameters
  if (parameters === undefined) return none
  return `${parameters.kind}${parameters.apiGroup === undefined ? '' : `.${parameters.apiGroup}`}/${parameters.name}`
}

export const ingressClasses = defineKind<IngressClass>({
  group: 'networking.k8s.io',
  version: 'v1',
  kind: 'IngressClass',
  resource: 'ingressclasses',
  namespaced: false,
  definition: 'io.k8s.api.networking.v1.IngressClass',
  hasGeneration: true,
  setDefaults,
  validate,
  validateUpdate: (next, previous) =>
    immutableProblems(next.spec?.controller, previous.spec?.controller, 'spec.controller'),
  columns: [
    nameColumn(),
    column('Controller', 'The controller that implements this class.', ({ spec }) => spec?.controller ?? ''),
    column('Parameters', 'Reference to the controller parameters.', parametersText),
    ageColumn(),
  ],
})

/** IngressClass (networking.k8s.io/v1): names the controller that implements an Ingress. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import {
  checkLength,
  checkText,
  collect,
  forbidFields,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { required } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123LabelProblems, domainPathProblems } from '../meta/names.ts'
import type { IngressClass, IngressClassParametersReference } from '../types.ts'
import { typedReferenceProblems } from './reference-validation.ts'

const controllerLengthMax = 250

function setDefaults(ingressClass: IngressClass): IngressClass {
  const parameters = ingressClass.spec?.parameters
  if (ingressClass.spec === undefined || parameters === undefined) return ingressClass
  return withFields(ingressClass, {
    spec: withFields(ingressClass.spec, { parameters: withDefaults(parameters, { scope: 'Cluster' }) }),
  })
}

function validate({ spec = {} }: IngressClass): FieldErrors {
  return collect(
    checkLength('spec.controller', spec.controller, controllerLengthMax),
    requireText('spec.controller', spec.controller, domainPathProblems),
    spec.parameters && validateParameters(spec.parameters),
  )
}

function validateParameters(parameters: IngressClassParametersReference): FieldErrors {
  const at = 'spec.parameters'
  const { scope, namespace } = parameters
  const why = `\`parameters.scope\` is set to '${scope}'`
  return collect(
    typedReferenceProblems(parameters, at),
    requireEnum(`${at}.scope`, scope, ['Cluster', 'Namespace']),
    scope === 'Cluster' && forbidFields(at, parameters, ['namespace'], why),
    scope === 'Namespace' && namespace === undefined && required(`${at}.namespace`, why),
    scope === 'Namespace' && checkText(`${at}.namespace`, namespace, dns1123LabelProblems),
  )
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

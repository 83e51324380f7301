/**
 * The CEL variables and types available to webhook match conditions and admission policies.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/cel/compile.go (mustBuildEnvs, BuildRequestType,
 * BuildNamespaceType).
 */
import { CompileError } from '../cel/errors.ts'
import { authorizerVariable } from '../cel/library/authorizer.ts'
import { compile } from '../cel/program.ts'
import type { CelProgram } from '../cel/program.ts'
import { bool, dyn, int, listOf, mapOf, objectOf, string, timestamp } from '../cel/types.ts'
import type { CelType } from '../cel/types.ts'
import type { Features } from '../features.ts'
import {
  checkCount,
  checkEach,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { MatchCondition } from '../types.ts'

const groupVersionKind = objectOf('kubernetes.GroupVersionKind', {
  group: string,
  version: string,
  kind: string,
})
const groupVersionResource = objectOf('kubernetes.GroupVersionResource', {
  group: string,
  version: string,
  resource: string,
})

/** The type of `request`: an AdmissionRequest without its objects. */
export const requestType: CelType = objectOf('kubernetes.AdmissionRequest', {
  kind: groupVersionKind,
  resource: groupVersionResource,
  subResource: string,
  requestKind: groupVersionKind,
  requestResource: groupVersionResource,
  requestSubResource: string,
  name: string,
  namespace: string,
  operation: string,
  userInfo: objectOf('kubernetes.UserInfo', {
    username: string,
    uid: string,
    groups: listOf(string),
    extra: mapOf(string, listOf(string)),
  }),
  dryRun: bool,
  options: dyn,
})

/** The type of `namespaceObject`: the Namespace fields visible to expressions. */
export const namespaceType: CelType = objectOf('kubernetes.Namespace', {
  metadata: objectOf('kubernetes.NamespaceMetadata', {
    name: string,
    generateName: string,
    namespace: string,
    labels: mapOf(string, string),
    annotations: mapOf(string, string),
    uid: string,
    creationTimestamp: timestamp,
    deletionGracePeriodSeconds: int,
    deletionTimestamp: timestamp,
    generation: int,
    resourceVersion: string,
    finalizers: listOf(string),
  }),
  spec: objectOf('kubernetes.NamespaceSpec', { finalizers: listOf(string) }),
  status: objectOf('kubernetes.NamespaceStatus', { phase: string }),
})

/** The variables available to match conditions. */
export const requestVariableTypes: ReadonlyMap<string, CelType> = new Map([
  ['object', dyn],
  ['oldObject', dyn],
  ['request', requestType],
  ['authorizer', authorizerVariable],
])

/** @throws CompileError */
export function compileMatchCondition(
  expression: string,
  variables: ReadonlyMap<string, CelType> = requestVariableTypes,
): CelProgram {
  return compile(expression, { variables, resultTypes: [bool] })
}

/** Reports a compile error as a field error, with upstream's message. */
export function expressionProblems(
  expression: string,
  field: string,
  features: Features,
  check: () => CelProgram | undefined,
): FieldErrors {
  if (expression.trim() === '') return [required(field)]
  try {
    const problem = check()?.portabilityProblem(features)
    return problem === undefined
      ? []
      : [{ ...invalidValue(field, expression, problem.message), isTolerable: problem.isTolerable }]
  } catch (error) {
    if (!(error instanceof CompileError)) throw error
    return [invalidValue(field, expression, `compilation failed: ${error.message}`)]
  }
}

const conditionsMax = 64

/** Each match condition must have a unique name and evaluate to a bool. */
export function validateMatchConditions(
  conditions: readonly MatchCondition[] | undefined,
  field: string,
  features: Features,
  variables?: ReadonlyMap<string, CelType>,
): FieldErrors {
  return collect(
    checkCount(field, conditions, conditionsMax),
    checkEach(field, conditions, (at, { name, expression = '' }: Partial<MatchCondition>) =>
      collect(
        requireText(`${at}.name`, name, qualifiedNameProblems),
        expressionProblems(expression, `${at}.expression`, features, () =>
          compileMatchCondition(expression, variables),
        ),
      ),
    ),
    checkUnique(field, conditions, 'name'),
  )
}

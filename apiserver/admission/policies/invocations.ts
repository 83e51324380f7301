/**
 * Determines which evaluations a request needs. A validating or mutating policy is invoked once per parameter
 * object of each binding, provided that both the policy and the binding match.
 * Source: k8s.io/apiserver pkg/admission/plugin/policy/generic/policy_dispatcher.go.
 */
import {
  AdmissionFailed,
  type PolicyFailure,
} from '../../../lib/api/admissionregistration/admission-failure.ts'
import { namespaceType } from '../../../lib/api/admissionregistration/expressions.ts'
import type {
  AdmissionPolicy,
  PolicyBinding,
} from '../../../lib/api/admissionregistration/policy-validation.ts'
import type { Variables } from '../../../lib/api/cel/evaluator.ts'
import { fromJson } from '../../../lib/api/cel/values.ts'
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import { ApiError, forbidden } from '../../../lib/api/meta/status.ts'
import type { Named } from '../../../lib/api/persisted.ts'
import type { MatchResources } from '../../../lib/api/types.ts'
import type { Log } from '../../../lib/platform/log.ts'
import type { Authorizer } from '../../authz/authorizer.ts'
import type { KindRegistry } from '../../kind-registry.ts'
import type { Lookup } from '../lookup.ts'
import type { AuthorizationCache } from '../matching/authorization-cache.ts'
import type { Equivalents } from '../matching/equivalents.ts'
import { requestVariables } from '../matching/match-conditions.ts'
import { matchedKind } from '../matching/rules.ts'
import { matchesNamespace, matchesObjects, requestNamespaceOf } from '../matching/selectors.ts'
import type { Attributes } from '../plugin.ts'
import { collectParameters, ParameterError } from './parameters.ts'
import type { BoundPolicy } from './stored-policies.ts'

export interface PolicyParts extends Lookup {
  readonly kinds: KindRegistry
  readonly authorizer: Authorizer
  readonly equivalents: Equivalents
  readonly log: Log
}

export interface PolicyInvocation<B, Compiled> {
  readonly binding: Named<B>
  readonly program: Compiled
  /** The version that the policy matched. */
  readonly kind: Kind
  readonly params: KubeObject | undefined
}

/** A reason to deny a request. `binding` is absent if the policy itself is misconfigured. */
export interface PolicyDenial {
  readonly policy: string
  readonly binding?: string | undefined
  readonly message: string
  readonly reason: string
  /** Absent if the denial is the policy's decision. */
  readonly failure?: PolicyFailure | undefined
}

const codes: Readonly<Record<string, number>> = {
  Forbidden: 403,
  Unauthorized: 401,
  RequestEntityTooLarge: 413,
}

/** Yields a policy's invocations. A configuration error yields a denial unless `failurePolicy` is Ignore. */
export async function* invocationsOf<B extends PolicyBinding, Compiled extends object>(
  parts: PolicyParts,
  { policy, program, bindings }: BoundPolicy<AdmissionPolicy, B, Compiled>,
  attributes: Attributes,
): AsyncGenerator<PolicyInvocation<B, Compiled> | PolicyDenial> {
  const kind = await matchedBy(parts, policy.spec?.matchConstraints, attributes)
  if (kind === undefined) return
  if (typeof program === 'string') {
    yield* policyFailureOf(policy, undefined, `failed to configure policy: ${program}`, {
      code: 'policy-misconfigured',
    })
    return
  }
  for (const binding of bindings) {
    if ((await matchedBy(parts, binding.spec?.matchResources, attributes)) === undefined) continue
    const wanted = {
      paramKind: policy.spec?.paramKind,
      paramRef: binding.spec?.paramRef,
      namespace: attributes.namespace,
    }
    try {
      for (const params of await collectParameters(parts, wanted)) yield { binding, program, kind, params }
    } catch (error) {
      if (!(error instanceof ParameterError)) throw error
      yield* policyFailureOf(
        policy,
        binding,
        `failed to configure binding: ${error.message}`,
        error.isDecision ? undefined : { code: 'policy-misconfigured' },
      )
    }
  }
}

/** Converts an error to a denial unless `failurePolicy` is Ignore. */
export function policyFailureOf(
  policy: Named<AdmissionPolicy>,
  binding: PolicyBinding | undefined,
  message: string,
  failure: PolicyFailure | undefined,
): readonly PolicyDenial[] {
  if (policy.spec?.failurePolicy === 'Ignore') return []
  return [
    { policy: policy.metadata.name, binding: binding?.metadata.name, message, reason: 'Invalid', failure },
  ]
}

/** Converts the object to the matched version and builds the CEL variables. */
export async function inputsOf(
  parts: PolicyParts,
  { kind, params }: PolicyInvocation<unknown, unknown>,
  attributes: Attributes,
  decisions: AuthorizationCache,
): Promise<{ readonly object: KubeObject | undefined; readonly variables: Variables }> {
  const { convert } = parts.equivalents
  const object = attributes.object && (await convert(attributes.object, attributes.kind, kind))
  const oldObject = attributes.oldObject && (await convert(attributes.oldObject, attributes.kind, kind))
  const namespace = kind.namespaced ? await requestNamespaceOf(parts, attributes) : undefined
  const request = requestVariables({ ...attributes, object, oldObject }, kind, decisions)
  const own = new Map([
    ['params', fromJson(params)],
    ['namespaceObject', fromJson(namespace, namespaceType)],
  ])
  return { object, variables: (name) => (own.has(name) ? own.get(name) : request(name)) }
}

export function denial(
  attributes: Attributes,
  phase: 'mutating' | 'validating',
  { policy, binding, message, reason, failure }: PolicyDenial,
): ApiError {
  const subject = phase === 'mutating' ? 'policy' : 'ValidatingAdmissionPolicy'
  const by = binding === undefined ? '' : ` with binding '${binding}'`
  const text = `${subject} '${policy}'${by} denied request: ${message}`
  const { status } = forbidden(attributes.kind, attributes.name, text)
  const details = { ...status.details, causes: [{ message: text }] }
  const error = new ApiError({ ...status, reason, code: codes[reason] ?? 422, details })
  return failure ? new AdmissionFailed(error, { ...failure, phase, policy, binding }) : error
}

/** Returns the kind that the constraints match, or undefined. */
async function matchedBy(
  parts: PolicyParts,
  match: MatchResources | undefined,
  attributes: Attributes,
): Promise<Kind | undefined> {
  if (match === undefined) return attributes.kind
  const { resourceRules, excludeResourceRules, matchPolicy } = match
  const find = (rules: MatchResources['resourceRules']): Kind | undefined =>
    matchedKind({ rules, matchPolicy }, attributes, parts.equivalents.of)
  if (find(excludeResourceRules) !== undefined) return undefined
  const kind = (resourceRules ?? []).length === 0 ? attributes.kind : find(resourceRules)
  if (kind === undefined || !matchesObjects(match.objectSelector, attributes)) return undefined
  return (await matchesNamespace(parts, match.namespaceSelector, attributes)) ? kind : undefined
}

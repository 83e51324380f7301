/**
 * ValidatingAdmissionPolicy checks writes against CEL expressions. The binding's `validationActions` decide
 * whether a failure is denied, returned as a warning or audited.
 * Source: k8s.io/apiserver pkg/admission/plugin/policy/validating/dispatcher.go.
 */
import { compilePolicy, type PolicyProgram } from '../../../lib/api/admissionregistration/policy-program.ts'
import type { AdmissionPolicy } from '../../../lib/api/admissionregistration/policy-validation.ts'
import { validatingAdmissionPolicyBindings } from '../../../lib/api/admissionregistration/validating-admission-policy-binding.ts'
import { validatingAdmissionPolicies } from '../../../lib/api/admissionregistration/validating-admission-policy.ts'
import type { Named } from '../../../lib/api/persisted.ts'
import type { ValidatingAdmissionPolicyBinding } from '../../../lib/api/types.ts'
import { AuthorizationCache } from '../matching/authorization-cache.ts'
import { evaluateConditions } from '../matching/match-conditions.ts'
import { isExempt } from '../matching/rules.ts'
import type { AdmissionPlugin, Attributes } from '../plugin.ts'
import { evaluateAdmissionPolicy } from './evaluate.ts'
import {
  denial,
  policyFailureOf,
  inputsOf,
  invocationsOf,
  type PolicyDenial,
  type PolicyInvocation,
  type PolicyParts,
} from './invocations.ts'
import { boundPolicies } from './stored-policies.ts'

const pluginName = 'ValidatingAdmissionPolicy'

type Invocation = PolicyInvocation<ValidatingAdmissionPolicyBinding, PolicyProgram> & {
  readonly policy: Named<AdmissionPolicy>
}

export function validatingPolicies(parts: PolicyParts): AdmissionPlugin {
  const kinds = { policies: validatingAdmissionPolicies, bindings: validatingAdmissionPolicyBindings }
  const listPolicies = boundPolicies(parts, kinds, ({ spec = {} }) => compilePolicy(spec))
  return {
    name: pluginName,
    async validate(attributes) {
      if (isExempt(attributes)) return
      const decisions = new AuthorizationCache(parts.authorizer, attributes.user)
      const denials: PolicyDenial[] = []
      for (const bound of await listPolicies()) {
        for await (const next of invocationsOf(parts, bound, attributes)) {
          if ('message' in next) denials.push(next)
          else
            denials.push(
              ...(await runValidations(parts, { ...next, policy: bound.policy }, attributes, decisions)),
            )
        }
      }
      if (denials[0]) throw denial(attributes, 'validating', denials[0])
    },
  }
}

/** Evaluates the policy, records warnings and audit annotations, and returns the denials. */
async function runValidations(
  parts: PolicyParts,
  invocation: Invocation,
  attributes: Attributes,
  decisions: AuthorizationCache,
): Promise<readonly PolicyDenial[]> {
  const { policy, binding, program } = invocation
  const { variables } = await inputsOf(parts, invocation, attributes, decisions)
  const matching = await evaluateConditions(program.conditions, variables, decisions, attributes.onCost)
  if (matching.outcome === 'excluded') return []
  const { violations, failures, annotations } =
    matching.outcome === 'failed'
      ? { violations: [], annotations: [], failures: [{ ...matching, index: undefined }] }
      : await decisions.settle(() => evaluateAdmissionPolicy(program, variables, attributes.onCost))
  const names = { policy: policy.metadata.name, binding: binding.metadata.name }
  const found = [
    ...violations.map(({ message, reason }) => ({ ...names, message, reason })),
    ...failures.flatMap(({ message, index }) =>
      policyFailureOf(policy, binding, message, { code: 'expression-failed', validation: index }),
    ),
  ]
  const foundFor = (action: string): readonly PolicyDenial[] =>
    binding.spec?.validationActions?.includes(action) ? found : []
  const failed = foundFor('Audit').map(({ message, reason }) => ({ ...names, message, reason }))
  if (annotations.length > 0 || failed.length > 0) {
    const { operation, name, namespace, user, annotations: audits = {} } = attributes
    for (const { key, value } of annotations) audits[`${names.policy}/${key}`] = value
    if (failed.length > 0)
      audits['validation.policy.admission.k8s.io/validation_failure'] = JSON.stringify(failed)
    const request = { operation, resource: attributes.kind.resource, namespace, name, user: user.name }
    parts.log.info('admission policy audit annotation', { ...names, request, annotations, failed })
  }
  for (const { message } of foundFor('Warn'))
    attributes.warnings?.push(
      `Validation failed for ${pluginName} '${names.policy}' with binding '${names.binding}': ${message}`,
    )
  return foundFor('Deny')
}

/**
 * ValidatingAdmissionPolicy checks writes against CEL expressions. The binding's `validationActions` decide
 * whether a failure is denied, returned as a warning or audited.
 * Source: k8s.io/apiserver pkg/admission/plugin/policy/validating/dispatcher.go.
 */
import { compilePolicy, type PolicyProgram } from '../../../api/admissionregistration/policy-program.ts'
import type { AdmissionPolicy } from '../../../api/admissionregistration/policy-validation.ts'
import { validatingAdmissionPolicyBindings } from '../../../api/admissionregistration/validating-admission-policy-binding.ts'
import { validatingAdmissionPolicies } from '../../../api/admissionregistration/validating-admission-policy.ts'
import type { ValidatingAdmissionPolicyBinding } from '../../../api/types.ts'
import { AccessAnswers } from '../matching/asking.ts'
import { evaluateConditions } from '../matching/match-conditions.ts'
import { isExempt } from '../matching/rules.ts'
import type { AdmissionPlugin, Attributes } from '../plugin.ts'
import { evaluatePolicy } from './evaluate.ts'
import {
  denial,
  failureOf,
  inputsOf,
  invocationsOf,
  type Objection,
  type PolicyInvocation,
  type PolicyParts,
} from './invocations.ts'
import { boundPolicies } from './stored-policies.ts'

const pluginName = 'ValidatingAdmissionPolicy'

type Invocation = PolicyInvocation<ValidatingAdmissionPolicyBinding, PolicyProgram> & {
  readonly policy: AdmissionPolicy
}

export function validatingPolicies(parts: PolicyParts): AdmissionPlugin {
  const kinds = { policies: validatingAdmissionPolicies, bindings: validatingAdmissionPolicyBindings }
  const listPolicies = boundPolicies(parts, kinds, ({ spec = {} }) => compilePolicy(spec))
  return {
    name: pluginName,
    async validate(attributes) {
      if (isExempt(attributes)) return
      const answers = new AccessAnswers(parts.authorizer, attributes.user)
      const objections: Objection[] = []
      for (const bound of await listPolicies()) {
        for await (const next of invocationsOf(parts, bound, attributes)) {
          if ('message' in next) objections.push(next)
          else
            objections.push(...(await judge(parts, { ...next, policy: bound.policy }, attributes, answers)))
        }
      }
      if (objections[0]) throw denial(attributes, pluginName, objections[0])
    },
  }
}

/** Evaluates the policy, records warnings and audit annotations, and returns the denials. */
async function judge(
  parts: PolicyParts,
  invocation: Invocation,
  attributes: Attributes,
  answers: AccessAnswers,
): Promise<readonly Objection[]> {
  const { policy, binding, program } = invocation
  const { variables } = await inputsOf(parts, invocation, attributes, answers)
  const matching = await evaluateConditions(program.conditions, variables, answers, attributes.onCost)
  if (matching.outcome === 'excluded') return []
  const { violations, failures, annotations } =
    matching.outcome === 'failed'
      ? { violations: [], annotations: [], failures: [matching] }
      : await answers.settle(() => evaluatePolicy(program, variables, attributes.onCost))
  const names = { policy: policy.metadata.name ?? '', binding: binding.metadata.name ?? '' }
  const found = [
    ...violations.map(({ message, reason }) => ({ ...names, message, reason })),
    ...failures.flatMap(({ message }) => failureOf(policy, binding, message)),
  ]
  const foundFor = (action: string): readonly Objection[] =>
    binding.spec?.validationActions?.includes(action) ? found : []
  const failed = foundFor('Audit')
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

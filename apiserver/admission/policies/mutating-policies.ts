/**
 * MutatingAdmissionPolicy applies CEL mutations before the mutating webhooks run. Mutations run in order, and
 * the object is defaulted after each one.
 * Source: KEP-3962; k8s.io/apiserver pkg/admission/plugin/policy/mutating.
 */
import { mutatingAdmissionPolicyBindings } from '../../../lib/api/admissionregistration/mutating-admission-policy-binding.ts'
import { mutatingAdmissionPolicies } from '../../../lib/api/admissionregistration/mutating-admission-policy.ts'
import {
  compileMutatingPolicy,
  type MutatingProgram,
  type MutationProgram,
} from '../../../lib/api/admissionregistration/mutation-program.ts'
import type {
  AdmissionPolicy,
  PolicyBinding,
} from '../../../lib/api/admissionregistration/policy-validation.ts'
import { CelError } from '../../../lib/api/cel/errors.ts'
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import { decodeValue } from '../../../lib/api/meta/codec.ts'
import { deepClone, deepEqual } from '../../../lib/api/meta/json.ts'
import { parseApiVersion } from '../../../lib/api/meta/owner.ts'
import { applyJsonPatch, PatchTestFailed } from '../../../lib/api/meta/patch/json-patch.ts'
import { definitionByGvk } from '../../../lib/api/meta/schema.ts'
import { ApiError, badRequest } from '../../../lib/api/meta/status.ts'
import {
  ambiguities,
  atomicParts,
  mergeValues,
  type Typed,
  typedRoot,
} from '../../../lib/api/meta/typed-value.ts'
import type { Named } from '../../../lib/api/persisted.ts'
import { AuthorizationCache } from '../matching/authorization-cache.ts'
import { evaluateConditions } from '../matching/match-conditions.ts'
import { isExempt } from '../matching/rules.ts'
import type { AdmissionPlugin, Attributes } from '../plugin.ts'
import { runMutators, type Mutator } from '../reinvocation.ts'
import { evaluateMutation } from './evaluate.ts'
import {
  denial,
  policyFailureOf,
  inputsOf,
  invocationsOf,
  type PolicyInvocation,
  type PolicyParts,
} from './invocations.ts'
import { boundPolicies } from './stored-policies.ts'

const pluginName = 'MutatingAdmissionPolicy'

type Invocation = PolicyInvocation<PolicyBinding, MutatingProgram> & {
  readonly policy: Named<AdmissionPolicy>
}

export function mutatingPolicies(parts: PolicyParts): AdmissionPlugin {
  const kinds = { policies: mutatingAdmissionPolicies, bindings: mutatingAdmissionPolicyBindings }
  const listPolicies = boundPolicies(parts, kinds, ({ spec = {} }) => compileMutatingPolicy(spec))
  return {
    name: pluginName,
    async mutate(attributes, given) {
      if (isExempt(attributes)) return given
      const mutators: Mutator[] = []
      for (const bound of await listPolicies()) {
        const { policy } = bound
        for await (const next of invocationsOf(parts, bound, attributes)) {
          if ('message' in next) throw denial(attributes, 'mutating', next)
          mutators.push({
            id: `${next.binding.metadata.name}/${next.params?.metadata.name}`,
            reinvocationPolicy: policy.spec?.reinvocationPolicy,
            mutate: (object) => invoke(parts, { ...next, policy }, attributes, object),
          })
        }
      }
      return await runMutators(pluginName, mutators, attributes, given)
    },
  }
}

async function invoke(
  parts: PolicyParts,
  invocation: Invocation,
  attributes: Attributes,
  given: KubeObject,
): Promise<KubeObject | undefined> {
  const { policy, binding, program, kind } = invocation
  const fail = (message: string): void => {
    const [failure] = policyFailureOf(policy, binding, message, { code: 'expression-failed' })
    if (failure) throw denial(attributes, 'mutating', failure)
    parts.log.warn('mutating policy failed, failing open', { policy: policy.metadata.name, message })
  }
  const decisions = new AuthorizationCache(parts.authorizer, attributes.user)
  const inputs = (object: KubeObject) => inputsOf(parts, invocation, { ...attributes, object }, decisions)
  const matching = await evaluateConditions(
    program.conditions,
    (await inputs(given)).variables,
    decisions,
    attributes.onCost,
  )
  if (matching.outcome === 'failed') fail(matching.message)
  if (matching.outcome !== 'matches') return undefined
  let current = given
  for (const mutation of program.mutations) {
    const { object = current, variables } = await inputs(current)
    try {
      const patch = await decisions.settle(() =>
        evaluateMutation(program, mutation.program, variables, attributes.onCost),
      )
      const next = patched(kind, object, mutation, patch)
      if (!deepEqual(next, object)) current = await parts.equivalents.convert(next, kind, attributes.kind)
    } catch (error) {
      if (!(error instanceof CelError || error instanceof ApiError)) throw error
      // A failed `test` operation is not an error: it means that the patch does not apply to this object.
      const { message } = error
      if (!(error instanceof PatchTestFailed)) fail(message)
    }
  }
  return current
}

/** Applies the patch and decodes the result like a request body. @throws ApiError */
function patched(
  kind: Kind,
  object: KubeObject,
  { isJsonPatch }: MutationProgram,
  patch: unknown,
): KubeObject {
  const isMainResource = object.kind === kind.kind
  const form = {
    ...parseApiVersion(object.apiVersion),
    kind: object.kind,
    schema: isMainResource ? kind.schema : undefined,
  }
  const result = isJsonPatch
    ? applyJsonPatch(object, patch)
    : merged(object, patch, typedRoot(definitionByGvk(form)?.name, form.schema))
  const next = decodeValue(result, { ...form, previous: object }, 'Strict').object
  return isMainResource ? kind.setDefaults(next) : next
}

/** Rejects changes to atomic fields, whose contents a merge would silently drop. Those need a JSON patch. */
function merged(object: KubeObject, patch: unknown, typed: Typed): unknown {
  const problems = [
    ...ambiguities(patch, typed),
    ...atomicParts(patch, typed).map((path) => `may not mutate atomic arrays, maps or structs: ${path}`),
  ]
  if (problems.length > 0) throw badRequest(`invalid ApplyConfiguration: ${problems.join(', ')}`)
  return deepClone(mergeValues(object, patch, typed))
}

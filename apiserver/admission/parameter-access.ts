/**
 * A policy can leak its parameters through its messages. The author of a policy must therefore be able to
 * read all objects of its `paramKind`, and the author of a binding the objects in its `paramRef`. Upstream
 * checks this in the registry.
 * Source: k8s.io/kubernetes pkg/registry/admissionregistration/validatingadmissionpolicy{,binding}/authz.go.
 */
import { mutatingAdmissionPolicyBindings } from '../../lib/api/admissionregistration/mutating-admission-policy-binding.ts'
import { mutatingAdmissionPolicies } from '../../lib/api/admissionregistration/mutating-admission-policy.ts'
import type { AdmissionPolicy, PolicyBinding } from '../../lib/api/admissionregistration/policy-validation.ts'
import { validatingAdmissionPolicyBindings } from '../../lib/api/admissionregistration/validating-admission-policy-binding.ts'
import { validatingAdmissionPolicies } from '../../lib/api/admissionregistration/validating-admission-policy.ts'
import { forbiddenField } from '../../lib/api/meta/field-error.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { invalid } from '../../lib/api/meta/status.ts'
import type { ParamKind } from '../../lib/api/types.ts'
import { mastersGroup } from '../authn/user.ts'
import type { Authorizer } from '../authz/authorizer.ts'
import type { KindRegistry } from '../kind-registry.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isRequestFor } from './plugin.ts'

export interface ParameterAccessParts extends Lookup {
  readonly kinds: Pick<KindRegistry, 'findByGvk'>
  readonly authorizer: Authorizer
}

export function parameterAccess(parts: ParameterAccessParts): AdmissionPlugin {
  return {
    name: 'ParameterAccess',
    async validate(attributes) {
      if (attributes.kind.group !== 'admissionregistration.k8s.io') return
      if (attributes.user.groups.includes(mastersGroup)) return
      if (isRequestFor<AdmissionPolicy>(attributes, validatingAdmissionPolicies, mutatingAdmissionPolicies))
        await checkPolicy(parts, attributes)
      else if (
        isRequestFor<PolicyBinding>(
          attributes,
          validatingAdmissionPolicyBindings,
          mutatingAdmissionPolicyBindings,
        )
      )
        await checkBinding(parts, attributes)
    },
  }
}

async function checkPolicy(
  parts: ParameterAccessParts,
  attributes: Attributes<AdmissionPolicy>,
): Promise<void> {
  const before = attributes.oldObject?.spec?.paramKind
  const paramKind = attributes.object?.spec?.paramKind
  if (!paramKind || deepEqual(paramKind, before)) return
  if (await mayRead(parts, attributes, paramKind, { verb: 'get', namespace: '*', name: '*' })) return
  const { kind = '', apiVersion = '' } = paramKind
  const text = `user ${attributes.user.name} must have "get" permission on all objects of the referenced paramKind (kind=${kind}, apiVersion=${apiVersion})`
  throw refusal(attributes, 'spec.paramKind', text)
}

async function checkBinding(
  parts: ParameterAccessParts,
  attributes: Attributes<PolicyBinding>,
): Promise<void> {
  const before = attributes.oldObject?.spec
  const { paramRef, policyName = '' } = attributes.object?.spec ?? {}
  if (!paramRef || (deepEqual(paramRef, before?.paramRef) && policyName === before?.policyName)) return
  const policies = attributes.kind.kind.startsWith('Mutating')
    ? mutatingAdmissionPolicies
    : validatingAdmissionPolicies
  const policy = await lookUpObject<AdmissionPolicy>(parts, policies, '', policyName)
  const paramKind = policy?.spec?.paramKind
  const { name = '', namespace = '' } = paramRef
  const verb = name === '' ? 'list' : 'get'
  // An empty namespace resolves to that of each request, so require access to all namespaces.
  const target = { verb, namespace: namespace || '*', name }
  if (await mayRead(parts, attributes, paramKind, target)) return
  const text = `user ${attributes.user.name} does not have "${verb}" permission on the object referenced by paramRef`
  throw refusal(attributes, 'spec.paramRef', text)
}

/** An unresolved kind could later be any resource, so it requires wildcard access. */
async function mayRead(
  { kinds, authorizer }: ParameterAccessParts,
  { user }: Attributes<unknown>,
  paramKind: ParamKind | undefined,
  target: { readonly verb: string; readonly namespace: string; readonly name: string },
): Promise<boolean> {
  const words = (paramKind?.apiVersion ?? '').split('/')
  const version = words.at(-1) ?? ''
  const group = words.length > 1 ? (words[0] ?? '') : ''
  const known = paramKind && kinds.findByGvk(group, version, paramKind.kind ?? '')
  const { allowed } = await authorizer.authorize({
    ...{ user, isResource: true, subresource: '', path: '' },
    ...(paramKind ? { group, version } : { group: '*', version: '*' }),
    resource: known?.resource ?? '*',
    ...target,
  })
  return allowed
}

function refusal({ kind, name }: Attributes<unknown>, field: string, text: string) {
  return invalid({ group: kind.group, resource: kind.kind }, name, [forbiddenField(field, text)])
}

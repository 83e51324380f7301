/**
 * Guards the privileged parts of ResourceClaims. Admin access needs a label on the namespace (KEP-5018), and
 * the allocation and each driver's device statuses need permissions of their own (KEP-4817).
 * Source: k8s.io/kubernetes pkg/registry/resource/utils.go.
 */
import { namespaces } from '../../lib/api/core/namespace.ts'
import type { Features } from '../../lib/api/features.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { collect, type FieldErrors } from '../../lib/api/meta/field-checks.ts'
import { forbiddenField } from '../../lib/api/meta/field-error.ts'
import { findFields } from '../../lib/api/meta/field-pattern.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { invalid } from '../../lib/api/meta/status.ts'
import { adminAccessLabel } from '../../lib/api/resource/names.ts'
import type { AllocationResult } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Authorizer } from '../authz/authorizer.ts'
import { storageKeyOf } from '../storage/keys.ts'
import type { Lookup } from './lookup.ts'
import type { AdmissionPlugin, Attributes } from './plugin.ts'

type Parts = Lookup & { readonly authorizer: Authorizer; readonly features: Features }

const adminAccessFields = [
  'spec.devices.requests.*.exactly.adminAccess',
  'spec.spec.devices.requests.*.exactly.adminAccess',
  'status.allocation.devices.results.*.adminAccess',
]

export function deviceAccess(parts: Parts): AdmissionPlugin {
  return {
    name: 'DeviceAccess',
    async validate(attributes) {
      const { kind, name, subresource } = attributes
      if (kind.group !== 'resource.k8s.io' || !kind.namespaced) return
      const isGuarded =
        subresource === 'status' && parts.features.gates.DRAResourceClaimGranularStatusAuthorization
      const problems = collect(
        await adminProblems(parts, attributes),
        isGuarded && (await statusProblems(parts, attributes)),
      )
      if (problems.length > 0) throw invalid({ group: kind.group, resource: kind.kind }, name, problems)
    },
  }
}

async function adminProblems(
  { storage }: Lookup,
  { object, oldObject, namespace }: Attributes,
): Promise<FieldErrors> {
  const useIn = (claim: KubeObject | undefined, pattern: string) =>
    findFields(claim, pattern).find(({ value }) => value === true)
  const [added] = adminAccessFields
    .filter((pattern) => !useIn(oldObject, pattern))
    .map((pattern) => useIn(object, pattern))
    .filter(isDefined)
  if (!added) return []
  const stored = await storage.get(storageKeyOf(namespaces, undefined, namespace))
  if (stored?.object().metadata.labels?.[adminAccessLabel] === 'true') return []
  return [
    forbiddenField(
      added.field,
      `admin access to devices requires the \`${adminAccessLabel}: true\` label on the containing namespace`,
    ),
  ]
}

async function statusProblems({ authorizer }: Parts, attributes: Attributes): Promise<FieldErrors> {
  const { kind, user, namespace, object, oldObject, verb = 'update' } = attributes
  const next = (object && asKind('ResourceClaim', object).status) ?? {}
  const previous = (oldObject && asKind('ResourceClaim', oldObject).status) ?? {}
  const { group, version, resource } = kind
  const target = { user, isResource: true, group, version, resource, path: '', namespace: '', name: '' }
  const problems = []
  const isRebound = !deepEqual(
    [next.allocation, next.reservedFor],
    [previous.allocation, previous.reservedFor],
  )
  if (isRebound && !(await authorizer.authorize({ ...target, verb, subresource: 'binding' })).allowed)
    problems.push(
      forbiddenField(
        'status.allocation',
        `changing status.allocation or status.reservedFor requires resource="resourceclaims/binding", verb="${verb}" permission`,
      ),
    )
  if (!next.allocation) return problems
  const [ownNode] = user.extra['authentication.kubernetes.io/node-name'] ?? []
  const isOwn =
    ownNode !== undefined &&
    user.name.startsWith('system:serviceaccount:') &&
    ownNode === nodeOf(next.allocation)
  const verbs = [...(isOwn ? [`associated-node:${verb}`] : []), `arbitrary-node:${verb}`]
  for (const name of new Set(
    [...(next.devices ?? []), ...(previous.devices ?? [])].map(({ driver }) => driver),
  )) {
    const after = next.devices?.filter(({ driver }) => driver === name) ?? []
    const before = previous.devices?.filter(({ driver }) => driver === name) ?? []
    if (deepEqual(after, before)) continue
    const decisions = await Promise.all(
      verbs.map((one) =>
        authorizer.authorize({ ...target, verb: one, subresource: 'driver', namespace, name }),
      ),
    )
    if (!decisions.some(({ allowed }) => allowed))
      problems.push(
        forbiddenField(
          'status.devices',
          `changing status.devices requires resource="resourceclaims/driver", verb="[${verbs.join(' ')}]" permission for ${name}`,
        ),
      )
  }
  return problems
}

/** Returns the node's name if the allocation is restricted to exactly one node. */
function nodeOf({ nodeSelector }: AllocationResult): string | undefined {
  const [term, ...others] = nodeSelector?.nodeSelectorTerms ?? []
  const [{ key, operator, values = [] } = {}] = term?.matchFields ?? []
  return others.length === 0 && key === 'metadata.name' && operator === 'In' && values.length === 1
    ? values[0]
    : undefined
}

/**
 * Matches objects against ResourceQuota scopes. An object must match every scope. Scopes apply to pods,
 * except VolumeAttributesClass, which applies to claims.
 *
 * Source: kubernetes pkg/quota/v1/evaluator/core/pods.go (podMatchesScopeFunc), persistent_volume_claims.go.
 */
import type { KubeObject } from '../../kind.ts'
import { asKind } from '../../meta/as-kind.ts'
import { labelSelectorFrom, matchesLabels } from '../../meta/selector.ts'
import type { Labels } from '../../meta/selector.ts'
import type {
  PersistentVolumeClaim,
  Pod,
  PodAffinityTerm,
  ResourceQuotaSpec,
  ScopedResourceSelectorRequirement,
} from '../../types.ts'
import { qosClass } from '../pod-resources.ts'
import type { QuotaSubject } from './usage.ts'

/** Scopes and scope selector as one list of requirements. */
export function scopesOf(spec: ResourceQuotaSpec | undefined): readonly ScopedResourceSelectorRequirement[] {
  const plain = (spec?.scopes ?? []).map((scopeName) => ({ scopeName, operator: 'Exists' }))
  return [...plain, ...(spec?.scopeSelector?.matchExpressions ?? [])]
}

function matchesName(requirement: ScopedResourceSelectorRequirement, name: string): boolean {
  const { scopeName: key, operator, values } = requirement
  const selector = labelSelectorFrom({
    matchExpressions: [{ key, operator, ...(values === undefined ? {} : { values }) }],
  })
  const labels: Labels = name === '' ? {} : { [key]: name }
  return matchesLabels(selector, labels)
}

function crossesNamespaces({ spec }: Pod): boolean {
  const { podAffinity, podAntiAffinity } = spec?.affinity ?? {}
  const terms: readonly PodAffinityTerm[] = [podAffinity, podAntiAffinity].flatMap((affinity) => [
    ...(affinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
    ...(affinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map((term) => term.podAffinityTerm),
  ])
  return terms.some((term) => (term.namespaces ?? []).length > 0 || term.namespaceSelector !== undefined)
}

function podHasScope(pod: Pod, requirement: ScopedResourceSelectorRequirement): boolean {
  const isTerminating = (pod.spec?.activeDeadlineSeconds ?? -1) >= 0
  const isBestEffort = qosClass(pod) === 'BestEffort'
  switch (requirement.scopeName) {
    case 'Terminating':
      return isTerminating
    case 'NotTerminating':
      return !isTerminating
    case 'BestEffort':
      return isBestEffort
    case 'NotBestEffort':
      return !isBestEffort
    case 'PriorityClass':
      return matchesName(requirement, pod.spec?.priorityClassName ?? '')
    case 'CrossNamespacePodAffinity':
      return crossesNamespaces(pod)
    default:
      return false
  }
}

function claimHasScope(
  claim: PersistentVolumeClaim,
  requirement: ScopedResourceSelectorRequirement,
): boolean {
  if (requirement.scopeName !== 'VolumeAttributesClass') return false
  const names = [
    claim.spec?.volumeAttributesClassName,
    claim.status?.currentVolumeAttributesClassName,
    claim.status?.modifyVolumeStatus?.targetVolumeAttributesClassName,
  ].filter((name) => (name ?? '') !== '')
  return (names.length === 0 ? [''] : names).some((name) => matchesName(requirement, name ?? ''))
}

/** A quota without scopes matches every object. */
export function isInScopes(
  spec: ResourceQuotaSpec | undefined,
  { group, resource }: QuotaSubject,
  object: KubeObject,
): boolean {
  return scopesOf(spec).every((requirement) => {
    if (group !== '') return false
    if (resource === 'pods') return podHasScope(asKind('Pod', object), requirement)
    if (resource !== 'persistentvolumeclaims') return false
    return claimHasScope(asKind('PersistentVolumeClaim', object), requirement)
  })
}

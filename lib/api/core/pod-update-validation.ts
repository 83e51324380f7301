/**
 * Validates pod updates. An update may change images, shorten the deadline, add tolerations, remove
 * scheduling gates, narrow a gated pod's node selection, and change a negative grace period to one second.
 * The rest of the spec is immutable.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePodUpdate).
 */
import type { Features } from '../features.ts'
import {
  checkEach,
  checkBounds,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { type FieldError, forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { dualStackProblems, ipAddressProblems } from '../meta/ip-validation.ts'
import { canonicalJson, deepEqual, fieldOf, mapList, withFields } from '../meta/json.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems, qualifiedNameProblems } from '../meta/names.ts'
import type {
  Affinity,
  Container,
  NodeSelectorTerm,
  Pod,
  PodExtendedResourceClaimStatus,
  PodSpec,
} from '../types.ts'
import { validateContainerStatuses } from './container-status-validation.ts'
import { appArmorChangeProblems, podAnnotationProblems } from './pod-annotations.ts'
import { mirrorAnnotation } from './pod-conditions.ts'
import { qosClass } from './pod-resources.ts'

const immutableText =
  'pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)'

function withImagesOf(
  containers: readonly Container[] | undefined,
  previous: readonly Container[] | undefined,
) {
  return mapList(containers, (container, index) => withFields(container, { image: previous?.[index]?.image }))
}

/** Returns `next` with all mutable fields reset to their values in `previous`. */
function withoutAllowedChanges(next: PodSpec, previous: PodSpec): PodSpec {
  const wasNegative = (previous.terminationGracePeriodSeconds ?? 0) < 0
  const isGated = (previous.schedulingGates ?? []).length > 0
  return withFields(next, {
    containers: withImagesOf(next.containers, previous.containers) ?? [],
    initContainers: withImagesOf(next.initContainers, previous.initContainers),
    activeDeadlineSeconds: previous.activeDeadlineSeconds,
    tolerations: previous.tolerations,
    schedulingGates: previous.schedulingGates,
    ...(wasNegative && next.terminationGracePeriodSeconds === 1
      ? { terminationGracePeriodSeconds: previous.terminationGracePeriodSeconds }
      : {}),
    // A gated pod's node selection may still be narrowed.
    ...(isGated ? { nodeSelector: previous.nodeSelector, affinity: withNodeAffinityOf(next, previous) } : {}),
  })
}

function deadlineProblems(next: PodSpec, previous: PodSpec): FieldError[] {
  const before = previous.activeDeadlineSeconds
  const after = next.activeDeadlineSeconds
  const field = 'spec.activeDeadlineSeconds'
  if (before === undefined) return []
  if (after === undefined)
    return [invalidValue(field, null, 'must not update from a positive integer to nil value')]
  return after > before ? [invalidValue(field, after, 'must be less than or equal to previous value')] : []
}

function tolerationProblems(next: PodSpec, previous: PodSpec): FieldError[] {
  if (deepEqual(next.tolerations, previous.tolerations)) return []
  const identityOf = (toleration: object) =>
    canonicalJson(withFields(toleration, { tolerationSeconds: undefined }))
  const kept = new Set(next.tolerations?.map(identityOf))
  const isLost = previous.tolerations?.some((old) => !kept.has(identityOf(old)))
  return isLost
    ? [
        forbiddenField(
          'spec.tolerations',
          'existing toleration can not be modified except its tolerationSeconds',
        ),
      ]
    : []
}

function gateProblems(next: PodSpec, previous: PodSpec): FieldErrors {
  const known = new Set(previous.schedulingGates?.map((gate) => gate.name))
  return checkEach('spec.schedulingGates', next.schedulingGates, (at, { name }) =>
    known.has(name)
      ? []
      : [forbiddenField(`${at}.name`, `only deletion is allowed, but found new scheduling gate '${name}'`)],
  )
}

function changedFields(a: PodSpec, b: PodSpec): string {
  const fields = new Set([...Object.keys(a), ...Object.keys(b)])
  const left = new Map(Object.entries(a))
  const right = new Map(Object.entries(b))
  return [...fields]
    .filter((field) => !deepEqual(left.get(field), right.get(field)))
    .sort()
    .join(', ')
}

/** The mirror annotation is immutable, because it affects admission and authorization. */
export function validateMirrorAnnotation(next: Pod, previous: Pod): readonly FieldError[] {
  const after = next.metadata?.annotations?.[mirrorAnnotation]
  const before = previous.metadata?.annotations?.[mirrorAnnotation]
  if (after === before) return []
  const verb = before === undefined ? 'add' : after === undefined ? 'remove' : 'update'
  return [
    forbiddenField(`metadata.annotations[${mirrorAnnotation}]`, `may not ${verb} mirror pod annotation`),
  ]
}

export function validatePodStatusUpdate(next: Pod, previous: Pod, { gates }: Features): FieldErrors {
  const { status = {} } = next
  const [host] = status.hostIPs ?? []
  return collect(
    validateMirrorAnnotation(next, previous),
    appArmorChangeProblems(next, previous),
    podAnnotationProblems('metadata.annotations', next),
    validateContainerStatuses(next, previous),
    checkEach('status.conditions', status.conditions, (at, { type, observedGeneration }) =>
      collect(
        requireText(`${at}.type`, type, qualifiedNameProblems),
        checkBounds(`${at}.observedGeneration`, observedGeneration, 0),
      ),
    ),
    checkBounds('status.observedGeneration', status.observedGeneration, 0),
    gates.DynamicResourceAllocation && [...claimStatusProblems(next), ...extendedClaimProblems(next)],
    gates.ClearingNominatedNodeNameAfterBinding &&
      Boolean(previous.spec?.nodeName && status.nominatedNodeName) &&
      status.nominatedNodeName !== previous.status?.nominatedNodeName &&
      forbiddenField('status.nominatedNodeName', 'may not be set on pods that are already bound to a node'),
    checkText('status.nominatedNodeName', status.nominatedNodeName, dns1123SubdomainProblems),
    status.qosClass !== undefined &&
      status.qosClass !== qosClass(previous) &&
      invalidValue('status.qosClass', status.qosClass, 'field is immutable'),
    host &&
      host.ip !== status.hostIP &&
      invalidValue('status.hostIPs[0].ip', host.ip, 'must be equal to `hostIP`'),
    (['podIPs', 'hostIPs'] as const).flatMap((list) => {
      const addresses = status[list]?.map(({ ip }) => ip ?? '') ?? []
      return collect(
        checkEach(`status.${list}`, addresses, ipAddressProblems),
        dualStackProblems(`status.${list}`, addresses, 'IP'),
      )
    }),
  )
}

function claimStatusProblems({ spec, status }: Pod): FieldErrors {
  const field = 'status.resourceClaimStatuses'
  return collect(
    checkUnique(field, status?.resourceClaimStatuses, 'name'),
    checkEach(field, status?.resourceClaimStatuses, (at, { name, resourceClaimName }) =>
      collect(
        !spec?.resourceClaims?.some((claim) => claim.name === name) &&
          invalidValue(`${at}.name`, name, 'must match the name of an entry in `spec.resourceClaims`'),
        checkText(`${at}.resourceClaimName`, resourceClaimName, dns1123SubdomainProblems),
      ),
    ),
  )
}

/** Validates an update of the pod itself, as opposed to a subresource. */
export function validatePodUpdate(next: Pod, previous: Pod): readonly FieldError[] {
  const before = previous.spec
  const after = next.spec
  if (before === undefined || after === undefined) return []
  const resized = (['containers', 'initContainers'] as const).find(
    (list) => after[list]?.length !== before[list]?.length,
  )
  if (resized) return [forbiddenField(`spec.${resized}`, 'pod updates may not add or remove containers')]
  const problems = [
    ...deadlineProblems(after, before),
    ...tolerationProblems(after, before),
    ...gateProblems(after, before),
    ...(before.schedulingGates?.length ? nodeSelectionProblems(after, before) : []),
  ]
  const rest = withoutAllowedChanges(after, before)
  if (!deepEqual(rest, before)) {
    problems.push(forbiddenField('spec', `${immutableText}\nchanged: ${changedFields(rest, before)}\n`))
  }
  return problems
}

function withNodeAffinityOf(next: PodSpec, previous: PodSpec): Affinity | undefined {
  const affinity = { ...next.affinity, nodeAffinity: previous.affinity?.nodeAffinity }
  return deepEqual(affinity, previous.affinity ?? {}) ? previous.affinity : affinity
}

/** Node selection may only be narrowed. Widening it would bypass admission, which checked the original. */
function nodeSelectionProblems(next: PodSpec, previous: PodSpec): FieldErrors {
  const field = 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms'
  const termsOf = ({ affinity }: PodSpec): readonly NodeSelectorTerm[] =>
    affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? []
  const after = termsOf(next)
  const before = termsOf(previous)
  const isKept = (term: NodeSelectorTerm, index: number): boolean =>
    (['matchExpressions', 'matchFields'] as const).every((list) =>
      (term[list] ?? []).every((old, at) => deepEqual(old, after[index]?.[list]?.[at])),
    )
  return collect(
    Object.entries(previous.nodeSelector ?? {}).some(([key, value]) => next.nodeSelector?.[key] !== value) &&
      invalidValue(
        'spec.nodeSelector',
        next.nodeSelector,
        'only additions to spec.nodeSelector are allowed (no mutations or deletions)',
      ),
    before.length > 0 && after.length !== before.length
      ? invalidValue(field, after, 'no additions/deletions to non-empty NodeSelectorTerms list are allowed')
      : !before.every(isKept) &&
          invalidValue(field, after, 'only additions are allowed (no mutations or deletions)'),
  )
}

function extendedClaimProblems({ spec, status }: Pod): FieldErrors {
  const at = 'status.extendedResourceClaimStatus'
  if (!status?.extendedResourceClaimStatus) return []
  const given: Partial<PodExtendedResourceClaimStatus> = status.extendedResourceClaimStatus
  const { requestMappings = [], resourceClaimName } = given
  const containers = [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])]
  return collect(
    requestMappings.length === 0 &&
      required(`${at}.requestMappings`, 'at least one request mapping is required'),
    checkEach(
      `${at}.requestMappings`,
      requestMappings,
      (field, { containerName, resourceName, requestName }) => {
        const container = containers.find(({ name }) => name === containerName)
        return collect(
          container
            ? fieldOf(container.resources?.requests, resourceName ?? '') === undefined &&
                invalidValue(
                  `${field}.resourceName`,
                  resourceName,
                  'must be a resource that the container requests',
                )
            : invalidValue(`${field}.containerName`, containerName, 'must be the name of a container'),
          requireText(`${field}.requestName`, requestName, dns1123LabelProblems),
        )
      },
    ),
    checkUnique(`${at}.requestMappings`, requestMappings.map(canonicalJson)),
    requireText(`${at}.resourceClaimName`, resourceClaimName, dns1123SubdomainProblems),
  )
}

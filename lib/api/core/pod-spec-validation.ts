/**
 * Validates pod specs and pod templates.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePodSpec, ValidatePodTemplateSpec).
 */
import type { Features } from '../features.ts'
import {
  checkEach,
  checkEnum,
  checkBounds,
  checkText,
  checkUnique,
  collect,
  forbidFields,
  type FieldErrors,
  requireEnum,
} from '../meta/field-checks.ts'
import { duplicate, invalidValue, required } from '../meta/field-error.ts'
import { annotationProblems, labelProblems } from '../meta/labels.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems, qualifiedNameProblems } from '../meta/names.ts'
import { matchesLabels, tryLabelSelectorFrom } from '../meta/selector.ts'
import type { Container, EphemeralContainer, LabelSelector, PodSpec, PodTemplateSpec } from '../types.ts'
import { validateContainer, validateHostPorts } from './container-validation.ts'
import { podAnnotationProblems } from './pod-annotations.ts'
import { podFeatureProblems } from './pod-feature-validation.ts'
import { podSafetyProblems, userIdProblems } from './pod-safety-validation.ts'
import { resourceNameProblems, validateAmounts, validateResources } from './resource-validation.ts'
import { validateAffinity, validateTolerations, validateTopologySpread } from './scheduling-validation.ts'
import { validateVolumes } from './volume-validation.ts'

const restartPolicies = ['Always', 'Never', 'OnFailure']
const dnsPolicies = ['ClusterFirst', 'ClusterFirstWithHostNet', 'Default', 'None']
const initProbesText = 'may not be set for init containers without restartPolicy=Always'
const ephemeralProbesText = 'cannot be set for an Ephemeral Container'
const deadlineMax = 2 ** 31 - 1

function validateContainers(pod: PodSpec, field: string): FieldErrors {
  const names = new Set<string>()
  const validate = (at: string, container: Container | EphemeralContainer, probesForbidden?: string) => {
    const { name } = container
    const isRepeated = name !== undefined && names.has(name)
    names.add(name)
    return collect(
      isRepeated && duplicate(`${at}.name`, name),
      validateContainer(container, at, { pod, probesForbidden }),
    )
  }
  return collect(
    !pod.containers?.length && required(`${field}.containers`),
    checkEach(`${field}.containers`, pod.containers, validate),
    validateHostPorts(pod.containers ?? [], `${field}.containers`),
    checkEach(`${field}.initContainers`, pod.initContainers, (at, container) =>
      validate(at, container, container.restartPolicy === 'Always' ? undefined : initProbesText),
    ),
    checkEach(`${field}.ephemeralContainers`, pod.ephemeralContainers, (at, container) =>
      validate(at, container, ephemeralProbesText),
    ),
  )
}

/** Expects a defaulted spec. */
export function validatePodSpec(spec: PodSpec | undefined, field: string, features: Features): FieldErrors {
  if (spec === undefined) return [required(`${field}.containers`)]
  const { securityContext = {} } = spec
  const gates = spec.schedulingGates?.map(({ name }) => name ?? '')
  return collect(
    validateVolumes(spec.volumes, `${field}.volumes`),
    validateContainers(spec, field),
    requireEnum(`${field}.restartPolicy`, spec.restartPolicy, restartPolicies),
    requireEnum(`${field}.dnsPolicy`, spec.dnsPolicy, dnsPolicies),
    checkBounds(`${field}.activeDeadlineSeconds`, spec.activeDeadlineSeconds, 1, deadlineMax),
    spec.terminationGracePeriodSeconds === undefined && required(`${field}.terminationGracePeriodSeconds`),
    labelProblems(spec.nodeSelector, `${field}.nodeSelector`),
    (['runAsUser', 'runAsGroup', 'fsGroup'] as const).flatMap((name) =>
      userIdProblems(`${field}.securityContext.${name}`, securityContext[name]),
    ),
    checkEach(
      `${field}.securityContext.supplementalGroups`,
      securityContext.supplementalGroups,
      userIdProblems,
    ),
    validateResources(spec.resources, `${field}.resources`),
    checkText(`${field}.serviceAccountName`, spec.serviceAccountName || undefined, dns1123SubdomainProblems),
    checkText(`${field}.nodeName`, spec.nodeName || undefined, dns1123SubdomainProblems),
    checkText(`${field}.hostname`, spec.hostname || undefined, dns1123LabelProblems),
    checkText(`${field}.subdomain`, spec.subdomain || undefined, dns1123LabelProblems),
    checkText(`${field}.priorityClassName`, spec.priorityClassName || undefined, dns1123SubdomainProblems),
    checkText(`${field}.runtimeClassName`, spec.runtimeClassName, dns1123SubdomainProblems),
    checkEnum(`${field}.preemptionPolicy`, spec.preemptionPolicy, ['Never', 'PreemptLowerPriority']),
    validateAmounts(`${field}.overhead`, spec.overhead, resourceNameProblems),
    validateAffinity(spec.affinity, `${field}.affinity`),
    validateTolerations(spec.tolerations, `${field}.tolerations`),
    validateTopologySpread(spec.topologySpreadConstraints, `${field}.topologySpreadConstraints`, features),
    checkEach(`${field}.schedulingGates`, gates, (at, name) => checkText(at, name, qualifiedNameProblems)),
    checkUnique(`${field}.schedulingGates`, gates),
    checkEach(`${field}.readinessGates`, spec.readinessGates, (at, { conditionType }) =>
      checkText(`${at}.conditionType`, conditionType ?? '', qualifiedNameProblems),
    ),
    podSafetyProblems(spec, field),
    podFeatureProblems(spec, field, features),
  )
}

export function validatePodTemplate(
  template: PodTemplateSpec | undefined,
  field: string,
  features: Features,
): FieldErrors {
  const text = 'ephemeral containers not allowed in pod template'
  return collect(
    labelProblems(template?.metadata?.labels, `${field}.labels`),
    annotationProblems(template?.metadata?.annotations, `${field}.annotations`),
    podAnnotationProblems(`${field}.annotations`, template ?? {}),
    validatePodSpec(template?.spec, `${field}.spec`, features),
    forbidFields(`${field}.spec`, template?.spec, ['ephemeralContainers'], text),
  )
}

/** The template of a long-running workload must match the selector and have restartPolicy Always. */
export function validateWorkloadTemplate(
  template: PodTemplateSpec | undefined,
  selector: LabelSelector,
  field: string,
  features: Features,
): FieldErrors {
  const labels = template?.metadata?.labels
  const policy = template?.spec?.restartPolicy ?? ''
  // The caller reports a malformed selector.
  const compiled = tryLabelSelectorFrom(selector)
  const text = 'activeDeadlineSeconds in pod template is not supported by this workload'
  return collect(
    compiled &&
      !matchesLabels(compiled, labels) &&
      invalidValue(`${field}.metadata.labels`, labels, '`selector` does not match template `labels`'),
    validatePodTemplate(template, field, features),
    restartPolicies.includes(policy) && checkEnum(`${field}.spec.restartPolicy`, policy, ['Always']),
    forbidFields(`${field}.spec`, template?.spec, ['activeDeadlineSeconds'], text),
  )
}

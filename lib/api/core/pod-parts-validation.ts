/**
 * Validates updates through the `/resize` and `/ephemeralcontainers` subresources. General pod validation
 * runs in addition to these checks.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePodResize,
 * ValidatePodEphemeralContainersUpdate, validateEphemeralContainers); KEP-1287, KEP-277.
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { Features } from '../features.ts'
import { type FieldError, fieldNotFound, forbiddenField, invalidValue } from '../meta/field-error.ts'
import { deepEqual, isArray, isObject } from '../meta/json.ts'
import { compareQuantities, parseQuantity } from '../meta/quantity.ts'
import type { Container, EphemeralContainer, Pod, ResourceRequirements } from '../types.ts'
import { isMirrorPod } from './pod-conditions.ts'
import { hasPodResources } from './pod-level-resources.ts'
import { qosClass } from './pod-resources.ts'

/** Validates an in-place resize. */
export function resizeProblems(next: Pod, previous: Pod, features: Features): readonly FieldError[] {
  if (isMirrorPod(previous)) return [forbiddenField('', 'static pods cannot be resized')]
  if (previous.spec?.os?.name === 'windows') return [forbiddenField('', 'windows pods cannot be resized')]
  const containers = { next: next.spec?.containers ?? [], previous: previous.spec?.containers ?? [] }
  const inits = { next: next.spec?.initContainers ?? [], previous: previous.spec?.initContainers ?? [] }
  const order = [
    ...orderProblems('spec.containers', containers),
    ...orderProblems('spec.initContainers', inits),
  ]
  if (order.length > 0) return order
  // A lenient cluster allows resizing a pod that has pod-level resources, because Skedia 0.3.0 did.
  if (
    hasPodResources(next.spec) &&
    !features.gates.InPlacePodLevelResourcesVerticalScaling &&
    !features.isLenient
  )
    return [
      forbiddenField(
        '',
        'resize of pods with pod-level resources is forbidden when InPlacePodLevelResourcesVerticalScaling is off',
      ),
    ]
  return [
    ...supportProblems(previous),
    ...(qosClass(next) === qosClass(previous)
      ? []
      : [invalidValue('spec', qosClass(next), 'Pod QOS Class may not change as a result of resizing')]),
    ...containerProblems('spec.containers', containers, features),
    ...containerProblems('spec.initContainers', inits, features),
    ...resourceProblems('spec.resources', next.spec?.resources ?? {}, previous.spec?.resources ?? {}),
  ]
}

interface Change<C> {
  readonly next: readonly C[]
  readonly previous: readonly C[]
}

function orderProblems(field: string, { next, previous }: Change<Container>): readonly FieldError[] {
  if (next.length !== previous.length)
    return [forbiddenField(field, 'containers may not be added or removed on resize')]
  return next
    .map((container, index) =>
      container.name === previous[index]?.name
        ? undefined
        : forbiddenField(`${field}[${index}].name`, 'containers may not be renamed or reordered on resize'),
    )
    .filter(isDefined)
}

/** A kubelet that supports resizing reports resources in the container status. */
function supportProblems({ status }: Pod): readonly FieldError[] {
  const lacksResizeSupport = (status?.containerStatuses ?? []).some(
    (container) => container.resources === undefined,
  )
  if (status?.phase !== 'Running' || !lacksResizeSupport) return []
  return [forbiddenField('spec', 'Pod running on node without support for resize')]
}

function containerProblems(
  field: string,
  { next, previous }: Change<Container>,
  { gates, minor }: Features,
): readonly FieldError[] {
  return next.flatMap((container, index) => {
    const before = previous[index]
    const at = `${field}[${index}].resources`
    if (!before || deepEqual(container.resources ?? {}, before.resources ?? {})) return []
    if (
      field === 'spec.initContainers' &&
      before.restartPolicy !== 'Always' &&
      !gates.InPlacePodVerticalScalingInitContainers
    )
      return [forbiddenField(at, 'only sidecar containers can be resized')]
    return [
      ...resourceProblems(at, container.resources ?? {}, before.resources ?? {}),
      ...(minor < 34 ? shrinkProblems(`${at}.limits`, container, before) : []),
      ...(deepEqual(container.resources?.claims, before.resources?.claims)
        ? []
        : [forbiddenField(`${at}.claims`, 'only cpu and memory resources are mutable')]),
    ]
  })
}

const resizable = ['cpu', 'memory']

function resourceProblems(
  at: string,
  next: ResourceRequirements,
  previous: ResourceRequirements,
): readonly FieldError[] {
  return (['requests', 'limits'] as const).flatMap((part) => {
    const after = next[part] ?? {}
    const before = previous[part] ?? {}
    const names = [...new Set([...Object.keys(after), ...Object.keys(before)])]
    const changed = names.filter((name) => String(after[name] ?? '') !== String(before[name] ?? ''))
    if (changed.some((name) => !resizable.includes(name)))
      return [forbiddenField(`${at}.${part}`, 'only cpu and memory resources are mutable')]
    return changed
      .filter((name) => after[name] === undefined)
      .map((name) => forbiddenField(`${at}.${part}`, `resource ${part} cannot be removed: ${name}`))
  })
}

/**
 * Forbids lowering a memory limit without a restart, because memory in use cannot be reclaimed. From
 * Kubernetes 1.34, the kubelet compares the new limit with the usage instead.
 */
function shrinkProblems(field: string, next: Container, previous: Container): readonly FieldError[] {
  const after = next.resources?.limits?.['memory']
  const before = previous.resources?.limits?.['memory']
  if (after === undefined || before === undefined) return []
  const policy = (previous.resizePolicy ?? []).find((candidate) => candidate.resourceName === 'memory')
  if (policy?.restartPolicy === 'RestartContainer') return []
  if (!isLess(after, before)) return []
  return [forbiddenField(field, 'memory limits cannot be decreased unless resizePolicy is RestartContainer')]
}

function isLess(a: string | number, b: string | number): boolean {
  try {
    return compareQuantities(parseQuantity(a), parseQuantity(b)) < 0
  } catch {
    return false // Resource validation reports invalid quantities.
  }
}

/** Ephemeral containers can be added, but not changed or removed. */
export function ephemeralProblems(next: Pod, previous: Pod): readonly FieldError[] {
  if (isMirrorPod(previous)) return [forbiddenField('', 'static pods do not support ephemeral containers')]
  const field = 'spec.ephemeralContainers'
  const after = next.spec?.ephemeralContainers ?? []
  const before = previous.spec?.ephemeralContainers ?? []
  const lost = before
    .map((container) => {
      const same = after.find((candidate) => candidate.name === container.name)
      if (same === undefined)
        return forbiddenField(field, `existing ephemeral containers "${container.name}" may not be removed`)
      return deepEqual(same, container)
        ? undefined
        : forbiddenField(field, `existing ephemeral containers "${container.name}" may not be changed`)
    })
    .filter(isDefined)
  const added = after.flatMap((container, index) =>
    before.some((old) => old.name === container.name)
      ? []
      : newEphemeralProblems(`${field}[${index}]`, container, next),
  )
  return [...lost, ...added]
}

/** Fields forbidden in ephemeral containers, which are not scheduled, restarted or sent traffic. */
const notEphemeral = [
  'lifecycle',
  'livenessProbe',
  'ports',
  'readinessProbe',
  'resizePolicy',
  'resources',
  'restartPolicy',
  'restartPolicyRules',
  'startupProbe',
] as const
const notEphemeralText = 'cannot be set for an Ephemeral Container'

function newEphemeralProblems(at: string, container: EphemeralContainer, pod: Pod): readonly FieldError[] {
  const target = container.targetContainerName ?? ''
  const others = [...(pod.spec?.containers ?? []), ...(pod.spec?.initContainers ?? [])]
  return [
    ...notEphemeral
      .filter((field) => !isEmpty(container[field]))
      .map((field) => forbiddenField(`${at}.${field}`, notEphemeralText)),
    ...(container.volumeMounts ?? []).flatMap((mount, index) =>
      (['subPath', 'subPathExpr'] as const)
        .filter((field) => !isEmpty(mount[field]))
        .map((field) => forbiddenField(`${at}.volumeMounts[${index}].${field}`, notEphemeralText)),
    ),
    ...(target === '' || others.some(({ name }) => name === target)
      ? []
      : [fieldNotFound(`${at}.targetContainerName`, target)]),
  ]
}

function isEmpty(value: unknown): boolean {
  if (isArray(value)) return value.length === 0
  if (isObject(value)) return Object.values(value).every(isEmpty)
  return value === undefined || value === null || value === ''
}

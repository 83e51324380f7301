/**
 * Compares writes with `lib/client/model/write-model.ts`. A write is atomic: its response and its effect must
 * be the model's for one state that the object had while the request was in flight.
 */
import { termRecordOf } from '../../../lib/api/coordination/leader-term.ts'
import { leases } from '../../../lib/api/coordination/lease.ts'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../../lib/api/core/resource-quota.ts'
import { serviceAccounts } from '../../../lib/api/core/service-account.ts'
import type { KubeObject } from '../../../lib/api/kind.ts'
import { deepEqual, fieldOf, isArray, isObject, trusted, valueAt } from '../../../lib/api/meta/json.ts'
import { ApiError, isNamespaceTerminating } from '../../../lib/api/meta/status.ts'
import { serviceCIDRs } from '../../../lib/api/networking/service-cidr.ts'
import { podDisruptionBudgets } from '../../../lib/api/policy/pod-disruption-budget.ts'
import { objectKey, splitKey } from '../../../lib/client/index.ts'
import type { ApiWrite } from '../../../lib/client/model/api-backend.ts'
import type { ObjectChange, ObjectLog } from '../../../lib/client/model/object-log.ts'
import { ModelSelection } from '../../../lib/client/model/read-model.ts'
import {
  type WriteEffect,
  effectOf,
  isAboutToBeRemoved,
  singleWritesOf,
} from '../../../lib/client/model/write-model.ts'
import { describeObject, type ReadProblem, type Window } from './read-checks.ts'

/** Fields whose values depend on a server's clock or bookkeeping. */
const unpredictable = /^(managedFields|resourceVersion|creationTimestamp|last\w+Time)$/
/** Admission completes the spec of these kinds from other objects. */
const admittedKinds = new Set(['Pod', 'PersistentVolumeClaim', 'CertificateSigningRequest'])

/** Whether the write affects several objects or takes several steps. */
export function isComposite({ verb, subresource }: ApiWrite): boolean {
  return verb === 'deletecollection' || subresource === 'eviction'
}

/** Whether the write can have made the change. */
export function explains(objects: ObjectLog, write: ApiWrite, { key, before, after }: ObjectChange): boolean {
  const { name, namespace } = splitKey(key)
  const generateName = (after ?? before)?.metadata.generateName
  if (write.options.dryRun || write.namespace !== namespace) return false
  if (write.verb === 'deletecollection') {
    // The objects are selected first and deleted one by one, so their labels may have changed since.
    const { matches } = new ModelSelection(objects, write, write.options)
    if (!objects.states(write.kind, key, 0).some((state) => state && matches(state))) return false
  } else if (write.name === '') {
    if (generateName !== valueAt(write.body, ['metadata', 'generateName'])) return false
  } else if (write.name !== name) {
    return false
  }
  return singleWritesOf(write, name).some((step) => {
    // A pod is first marked as terminating, and then removed. A precondition names the resourceVersion from
    // before the marking, so the removal ignores that precondition.
    const preconditions = { uid: step.options.preconditions?.uid }
    const rest = isAboutToBeRemoved(before) ? { ...step, options: { ...step.options, preconditions } } : step
    const effect = attempt(rest, before, after)
    const isMarking = !(effect instanceof ApiError) && effect.isMarkedFirst
    return leadsTo(isMarking ? { ...effect, isRemoved: false } : effect, before, after)
  })
}

export function successProblem(
  objects: ObjectLog,
  write: ApiWrite,
  window: Window,
  response: unknown,
): ReadProblem {
  if (write.verb === 'deletecollection') return survivorProblem(objects, write, window)
  const hasObject = write.verb !== 'delete' && (write.subresource === '' || write.subresource === 'status')
  const returned = hasObject ? trusted<KubeObject>(response) : undefined
  const name = returned?.metadata.name ?? write.name
  const states = objects.states(write.kind, objectKey(write.namespace, name), window.floor, window.ceiling)
  const step = singleWritesOf(write, name).at(-1) ?? write
  const isExplained = states.some((state, index) => {
    const effect = attempt(step, state, returned)
    if (effect instanceof ApiError) return false
    if (write.options.dryRun) return !returned || leadsTo({ ...effect, isRemoved: false }, state, returned)
    // After a lost response from the store, the apiserver cannot tell whether this request or another one
    // removed the object.
    if (effect.isRemoved) return states.includes(undefined, index + 1)
    return [state, states[index + 1]].some(
      (result) => result && (!returned || deepEqual(returned, result)) && leadsTo(effect, state, result),
    )
  })
  if (isExplained) return undefined
  return `succeeded with ${describeObject(returned)}, while the object was ${states.map(describeObject).join(', ')}`
}

export function refusalProblem(
  objects: ObjectLog,
  write: ApiWrite,
  window: Window,
  error: ApiError,
): ReadProblem {
  const { kind, namespace, name } = write
  const { floor, ceiling } = window
  const term = write.options.fence?.term
  if (term && error.code === 409 && error.status.details?.kind === leases.resource) {
    const hasEnded = objects
      .states(leases, objectKey(term.namespace, term.leaseName), floor, ceiling)
      .some((lease) => termRecordOf(lease)?.id !== term.id)
    return hasEnded ? undefined : `was refused during its own term: ${error.message}`
  }
  const isAboutNamespace =
    kind.namespaced && error.code === 404 && error.status.details?.kind === 'namespaces'
  if (isAboutNamespace || isNamespaceTerminating(error)) {
    const isRight = objects
      .states(namespaces, namespace ?? '', floor, ceiling)
      .some((state) => (isAboutNamespace ? !state : state?.metadata.deletionTimestamp))
    return isRight ? undefined : `was refused, although its namespace was active: ${error.message}`
  }
  const { details } = error.status
  if (kind.kind === 'Service' && error.code === 409 && details?.kind === serviceCIDRs.resource) {
    const hasEnded = objects
      .states(serviceCIDRs, details.name ?? '', floor, ceiling)
      .some((range) => !range || range.metadata.deletionTimestamp)
    return hasEnded ? undefined : `was refused, although its ServiceCIDR was active: ${error.message}`
  }
  const states = objects.states(kind, objectKey(namespace, name), floor, ceiling)
  if (!mayBeForbidden(objects, write, window, error) || !mayBeDisruptive(objects, write, window, error))
    return `was refused without a reason: ${error.message}`
  // Check only the refusals that depend on the object. The others depend on load or allocations.
  const isAboutObject =
    [400, 404, 405, 409].includes(error.code) || (error.code === 422 && kind.kind !== 'Service')
  if (!isAboutObject || write.verb === 'deletecollection') return undefined
  // An eviction takes several steps, between which the pod can change.
  if (isComposite(write) && states.length > 1) return undefined
  // A request with several errors may be refused for any of them, so only "not found" must agree.
  const isRight = states.some((state) => {
    const [step = write] = singleWritesOf(write, name)
    const effect = attempt(step, state, undefined)
    return effect instanceof ApiError && (effect.code === 404) === (error.code === 404)
  })
  if (isRight) return undefined
  return `was refused while the object was ${states.map(describeObject).join(', ')}: ${error.message}`
}

/** Users are administrators, so only a quota or a missing ServiceAccount can forbid their writes. */
function mayBeForbidden(
  objects: ObjectLog,
  { origin, namespace }: ApiWrite,
  { floor }: Window,
  error: ApiError,
): boolean {
  if (error.code !== 403 || origin.author !== 'user') return true
  if (error.message.includes('error looking up service account'))
    return objects.states(serviceAccounts, objectKey(namespace, 'default'), floor).includes(undefined)
  return objects.versions(resourceQuotas, namespace, 0).length > 0 && error.message.includes('quota')
}

/**
 * Whether a disruption budget can justify the refusal. A budget protects only a running pod, and only while
 * the budget's status is out of date or allows no disruption.
 */
function mayBeDisruptive(objects: ObjectLog, write: ApiWrite, window: Window, error: ApiError): boolean {
  if (error.code !== 429 || !error.message.includes('disruption budget')) return true
  const { namespace, name } = write
  const isRunning = objects
    .states(pods, objectKey(namespace, name), window.floor, window.ceiling)
    .some((pod) => pod?.status.phase === 'Running' && !pod.metadata.deletionTimestamp)
  const isExhausted = objects
    .versions(podDisruptionBudgets, namespace, window.floor)
    .some(
      ({ metadata, status }) =>
        !status.disruptionsAllowed || (status.observedGeneration ?? 0) < (metadata.generation ?? 0),
    )
  return isRunning && isExhausted
}

/**
 * Checks a `deletecollection`: an object that matched during the whole request must be terminating
 * afterwards.
 */
function survivorProblem(objects: ObjectLog, write: ApiWrite, { floor, ceiling }: Window): ReadProblem {
  const selection = new ModelSelection(objects, write, write.options)
  const survivor = selection
    .listAt(floor)
    .find(({ metadata }) =>
      objects
        .states(write.kind, objectKey(metadata.namespace, metadata.name), floor, ceiling)
        .every((state) => state && selection.matches(state) && !state.metadata.deletionTimestamp),
    )
  return survivor && !write.options.dryRun ? `did not delete ${describeObject(survivor)}` : undefined
}

/** Applies the write to `before` in the model. `result` supplies the name and uid that the server chose. */
function attempt(
  write: ApiWrite,
  before: KubeObject | undefined,
  result: KubeObject | undefined,
): WriteEffect | ApiError {
  const { name = write.name || 'generated', uid = '' } = result?.metadata ?? {}
  try {
    return effectOf(write, before, { nowMs: 0, name, uid })
  } catch (error) {
    if (error instanceof ApiError) return error
    throw error
  }
}

function leadsTo(
  effect: WriteEffect | ApiError,
  before: KubeObject | undefined,
  after: KubeObject | undefined,
): boolean {
  if (effect instanceof ApiError) return false
  if (effect.isRemoved || !after) return effect.isRemoved && !after
  const comparable = (object: KubeObject): unknown => {
    if (object.kind === 'Service') return { ...object, spec: valueAt(object, ['spec', 'type']) }
    return !before && admittedKinds.has(object.kind) ? { ...object, spec: {} } : object
  }
  return isAlike(comparable(effect.object), comparable(after))
}

/** Whether two values are equal, ignoring unpredictable fields and zero values, which Go omits. */
export function isAlike(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (isArray(a) || isArray(b)) {
    const left = isArray(a) ? a : []
    const right = isArray(b) ? b : []
    return left.length === right.length && left.every((item, index) => isAlike(item, right[index]))
  }
  if (!isObject(a) && !isObject(b)) return !a && !b
  return Object.keys({ ...(isObject(a) && a), ...(isObject(b) && b) }).every((field) => {
    const left = fieldOf(a, field)
    const right = fieldOf(b, field)
    return field === 'deletionTimestamp'
      ? !left === !right
      : isAlike(left, right) || unpredictable.test(field)
  })
}

/** The fields in which two versions differ. */
export function describeDifference(before: unknown, after: unknown, path: string = ''): string {
  if (!before || !after || typeof before !== 'object' || typeof after !== 'object')
    return `${path || 'the object'}: ${JSON.stringify(before) ?? 'absent'} → ${JSON.stringify(after) ?? 'absent'}`
  const left = new Map(Object.entries(before))
  const right = new Map(Object.entries(after))
  return [...new Set([...left.keys(), ...right.keys()])]
    .filter((field) => !unpredictable.test(field) && !isAlike(left.get(field), right.get(field)))
    .map((field) => describeDifference(left.get(field), right.get(field), `${path}.${field}`))
    .join('; ')
}

/** The invariants of the garbage collector, namespaces, quotas and disruption budgets. */
import { configMaps } from '../../api/core/config-map.ts'
import { findKindByGvk } from '../../api/catalog.ts'
import { namespaces } from '../../api/core/namespace.ts'
import { pods } from '../../api/core/pod.ts'
import { isPodReady, isPodTerminal } from '../../api/core/pod-conditions.ts'
import { resourceQuotas } from '../../api/core/resource-quota.ts'
import { serviceAccounts } from '../../api/core/service-account.ts'
import type { Kind } from '../../api/kind.ts'
import { parseApiVersion } from '../../api/meta/owner.ts'
import { labelSelectorFrom, matchesLabels } from '../../api/meta/selector.ts'
import { parseTime } from '../../api/meta/time.ts'
import { podDisruptionBudgets } from '../../api/policy/pod-disruption-budget.ts'
import type { OwnerReference, Pod, PodDisruptionBudget } from '../../api/types.ts'
import { type ApiObject, objectKey } from '../../client/index.ts'
import type { ObjectChange, ObjectLog, Stored } from '../objects/object-log.ts'
import { usageOf, usageProblem } from './api-rules.ts'
import {
  beginsDeletion,
  countUids,
  firstProblem,
  type Invariant,
  isLive,
  on,
  onUpdate,
  type Problem,
  removesFinalizer,
  unless,
  type View,
} from './invariant.ts'

const kindsIn = ({ changes }: ObjectLog): Kind[] => [...new Set(changes.map(({ kind }) => kind))]
const everything = (objects: ObjectLog): Stored[] => kindsIn(objects).flatMap((kind) => objects.list(kind))

/** The owner's states since `from`, with undefined for the time when it does not exist. */
function ownerStates(
  objects: ObjectLog,
  { metadata }: ApiObject,
  reference: OwnerReference,
  from: number,
): (Stored | undefined)[] {
  const { group, version } = parseApiVersion(reference.apiVersion)
  const kind = findKindByGvk(group, version, reference.kind)
  if (!kind) return []
  const states = objects.states(
    kind,
    objectKey(kind.namespaced ? metadata.namespace : undefined, reference.name),
    from,
  )
  const own = states.map((state) => (state?.metadata.uid === reference.uid ? state : undefined))
  // The collector must confirm an absence with a live read, so the time before the creation does not count.
  return own.slice(Math.max(0, own.findIndex(Boolean)))
}

function collectionProblem(change: ObjectChange, view: View): Problem {
  const { before, after } = change
  if (!before) return undefined
  const { uid, namespace, ownerReferences = [] } = before.metadata
  const isGoing = (reference: OwnerReference, finalizers: readonly string[]): boolean =>
    ownerStates(view.objects, before, reference, view.horizon).some(
      (owner) =>
        !owner || (!isLive(owner) && finalizers.some((name) => owner.metadata.finalizers?.includes(name))),
    )
  if (beginsDeletion(change))
    return unless(
      ownerReferences.length > 0 && ownerReferences.every((each) => isGoing(each, ['foregroundDeletion'])),
      'was deleted while an owner exists',
    )
  const dropped = after
    ? ownerReferences.filter((each) => !after.metadata.ownerReferences?.some((kept) => kept.uid === each.uid))
    : []
  if (!dropped.every((each) => isGoing(each, ['foregroundDeletion', 'orphan'])))
    return 'lost its reference to an owner that exists'
  const isOrphaning = removesFinalizer(change, 'orphan')
  if (!isOrphaning && !removesFinalizer(change, 'foregroundDeletion')) return undefined
  const isDependent = ({ metadata }: ApiObject): unknown =>
    metadata.ownerReferences?.some((each) => each.uid === uid && (isOrphaning || each.blockOwnerDeletion))
  const [left] = kindsIn(view.objects).flatMap((kind) => view.lasting(kind, namespace, isDependent))
  return left && `was released before its dependent ${left.metadata.name}`
}

export const garbageCollectorInvariant: Invariant = {
  safety: [{ kind: undefined, check: collectionProblem }],
  findWork: (objects) =>
    firstProblem(everything(objects), (object) => {
      const { ownerReferences = [], finalizers = [] } = object.metadata
      if (!isLive(object))
        return unless(
          !finalizers.includes('orphan') && !finalizers.includes('foregroundDeletion'),
          'waits for its dependents',
        )
      return unless(
        ownerReferences.every((each) => ownerStates(objects, object, each, Infinity).every(Boolean)),
        'has outlived an owner',
      )
    }),
}

export const namespaceInvariant: Invariant = {
  safety: [
    {
      kind: undefined,
      check: ({ kind, before }, view) =>
        unless(
          !kind.namespaced ||
            !view.states(namespaces, undefined, before?.metadata.namespace ?? '').every(isLive),
          'was deleted in an active namespace',
        ),
    },
    on(namespaces, ({ key, after }, { objects }) => {
      if (after) return undefined
      // Admission reads a cache, so it can still let objects in after the deletion has begun.
      const deletedAt = objects.history(namespaces, key).findLast(beginsDeletion)?.revision
      const uids = kindsIn(objects).flatMap((kind) =>
        objects.list(kind, key, deletedAt).map(({ metadata }) => metadata.uid),
      )
      return firstProblem(everything(objects), ({ metadata }) =>
        unless(!uids.includes(metadata.uid), 'is left in it'),
      )
    }),
  ],
  findWork: (objects) =>
    firstProblem(objects.list(namespaces), (namespace) => unless(isLive(namespace), 'is terminating')),
}

export const serviceAccountInvariant: Invariant = {
  safety: [
    on(serviceAccounts, ({ before, after }) =>
      unless(!before && after?.metadata.name === 'default', 'is not a new default account'),
    ),
  ],
  findWork: (objects) =>
    firstProblem(objects.list(namespaces).filter(isLive), ({ metadata }) =>
      unless(objects.get(serviceAccounts, `${metadata.name}/default`), 'has no default account'),
    ),
}

const rootCaName = 'kube-root-ca.crt'
const isRootCa = (data: Readonly<Record<string, string>> | undefined): boolean =>
  Boolean(data?.['ca.crt']) && data?.['ca.crt'] !== 'wrong'

export const rootCaInvariant: Invariant = {
  safety: [
    on(configMaps, ({ after }) =>
      unless(after?.metadata.name === rootCaName && isRootCa(after.data), 'is not the root certificate'),
    ),
  ],
  findWork: (objects) =>
    firstProblem(objects.list(namespaces).filter(isLive), ({ metadata }) =>
      unless(
        isRootCa(objects.get(configMaps, `${metadata.name}/${rootCaName}`)?.data),
        'lacks the root certificate',
      ),
    ),
}

export const quotaInvariant: Invariant = {
  safety: [onUpdate(resourceQuotas, (_before, after, { objects }) => usageProblem(after, objects))],
  findWork: (objects) =>
    firstProblem(objects.list(resourceQuotas), (quota) =>
      unless(
        Object.entries(quota.spec?.hard ?? {}).every(
          ([name, hard]) =>
            quota.status?.hard?.[name] === hard &&
            Number(quota.status.used?.[name]) === usageOf(quota, objects)[name],
        ),
        `has the outdated status ${JSON.stringify(quota.status)}`,
      ),
    ),
}

function isHealthyIn({ spec }: PodDisruptionBudget, pod: Pod): boolean {
  return (
    isLive(pod) &&
    !isPodTerminal(pod) &&
    isPodReady(pod) &&
    matchesLabels(labelSelectorFrom(spec?.selector), pod.metadata.labels)
  )
}

export const disruptionInvariant: Invariant = {
  safety: [
    onUpdate(podDisruptionBudgets, (before, after, view) => {
      const {
        currentHealthy = 0,
        desiredHealthy = 0,
        disruptionsAllowed = 0,
        disruptedPods = {},
      } = after.status ?? {}
      const { namespace } = after.metadata
      const healthy = view
        .all(pods, namespace)
        .filter((pod) => isHealthyIn(after, pod) && !disruptedPods[pod.metadata.name])
      const isPending = (name: string): boolean =>
        (parseTime(before.status?.disruptedPods?.[name]) ?? 0) > view.wallMs - 110_000
      const forgotten = view
        .lasting(pods, namespace, isLive)
        .find(({ metadata: { name } }) => isPending(name) && !disruptedPods[name])
      const { minAvailable } = after.spec ?? {}
      return (
        unless(
          currentHealthy <= countUids(healthy),
          `counts ${currentHealthy} healthy pods, which it never had`,
        ) ??
        unless(
          typeof minAvailable !== 'number' || desiredHealthy === minAvailable,
          `wants ${desiredHealthy} healthy pods`,
        ) ??
        unless(
          disruptionsAllowed <= Math.max(0, currentHealthy - desiredHealthy),
          `allows ${disruptionsAllowed} disruptions`,
        ) ??
        unless(!forgotten, `has forgotten the eviction of ${forgotten?.metadata.name}`)
      )
    }),
  ],
  findWork: (objects) =>
    firstProblem(objects.list(podDisruptionBudgets), (budget) => {
      const { currentHealthy = 0, disruptedPods, observedGeneration } = budget.status ?? {}
      const healthy = objects.list(pods, budget.metadata.namespace).filter((pod) => isHealthyIn(budget, pod))
      return unless(
        currentHealthy === healthy.length &&
          !disruptedPods &&
          observedGeneration === budget.metadata.generation,
        'has an outdated status',
      )
    }),
}

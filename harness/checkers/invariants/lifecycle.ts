/**
 * The invariants of the garbage collector, namespaces, quotas and disruption budgets. Each `rule` says what
 * is guaranteed. `invariant.ts` says which *recent* states excuse a write.
 */
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { findKindByGvk } from '../../../lib/api/catalog.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../../lib/api/core/resource-quota.ts'
import { secrets } from '../../../lib/api/core/secret.ts'
import { serviceAccounts } from '../../../lib/api/core/service-account.ts'
import type { Kind } from '../../../lib/api/kind.ts'
import { findCondition, isConditionTrue } from '../../../lib/api/meta/conditions.ts'
import { controllerOf, parseApiVersion } from '../../../lib/api/meta/owner.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type { Pod, PodDisruptionBudget } from '../../../lib/api/persisted.ts'
import { podDisruptionBudgets } from '../../../lib/api/policy/pod-disruption-budget.ts'
import type { OwnerReference } from '../../../lib/api/types.ts'
import { type ApiObject, objectKey } from '../../../lib/client/index.ts'
import type { ObjectChange, ObjectLog, LoggedObject } from '../../../lib/client/model/object-log.ts'
import { widgets } from '../../../lib/client/model/widgets.ts'
import { isCommon } from '../../../controllers/garbage-collector/live-reads.ts'
import { orphanedOwnersKey } from '../../../controllers/garbage-collector/orphaned-owners.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { trueUsageOf, usageProblem } from './api-rules.ts'
import {
  beginsDeletion,
  countUids,
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  onUpdate,
  type ReadProblem,
  removesFinalizer,
  problemIf,
  unless,
  ComponentView,
} from './invariant.ts'

const kindsIn = ({ changes }: ObjectLog): Kind[] => [...new Set(changes.map(({ kind }) => kind))]
const everything = (objects: ObjectLog): LoggedObject[] =>
  kindsIn(objects).flatMap((kind) => objects.list(kind))

/** The owner's states since `from`, with undefined for the time when it does not exist. */
function ownerStates(
  objects: ObjectLog,
  { metadata }: ApiObject,
  reference: OwnerReference,
  from: number,
): (LoggedObject | undefined)[] {
  const { group, version } = parseApiVersion(reference.apiVersion)
  const kind = group === widgets.group ? widgets : findKindByGvk(group, version, reference.kind)
  if (!kind) return []
  const states = objects.states(
    kind,
    objectKey(kind.namespaced ? metadata.namespace : undefined, reference.name),
    from,
  )
  const own = states.map((state) => (state?.metadata.uid === reference.uid ? state : undefined))
  // Drop the states before the owner's creation. The collector must confirm an absence with a live read,
  // which cannot see that time.
  return own.slice(Math.max(0, own.findIndex(Boolean)))
}

/**
 * Checks the propagation policy of a deletion. A foreground deletion of an owner cascades. Otherwise the
 * object's own finalizer selects the policy.
 */
function policyProblem(
  before: LoggedObject,
  after: LoggedObject | undefined,
  view: ComponentView,
): ReadProblem {
  const { uid, namespace, ownerReferences = [], finalizers = [] } = before.metadata
  const hasOwnerSince = (revision: number): boolean =>
    ownerReferences.some((each) => ownerStates(view.objects, before, each, revision).some(Boolean))
  const isDependent = ({ metadata }: ApiObject): unknown =>
    metadata.ownerReferences?.some((each) => each.uid === uid)
  const hasDependent = kindsIn(view.objects).some(
    (kind) => view.matchingInEveryRecentState(kind, namespace, isDependent).length > 0,
  )
  const policy = ['orphan', 'foregroundDeletion'].find((name) => after?.metadata.finalizers?.includes(name))
  const own = ['orphan', 'foregroundDeletion'].find((name) => finalizers.includes(name))
  if (policy === 'foregroundDeletion' && hasOwnerSince(view.horizon)) return undefined
  return (
    problemIf(
      hasDependent && hasOwnerSince(Infinity),
      'was not deleted in the foreground, as its owner is',
    ) ?? unless(policy === own, `was deleted with the policy ${policy ?? 'background'} instead of its own`)
  )
}

/**
 * The garbage collector keeps a record of each owner that orphans its dependents. An object that referred to
 * the owner when it was recorded must not be deleted because of that reference. A record protects nothing if
 * it arrives after the orphan finalizer is gone, or if a second deletion replaces the owner's policy.
 * `collectionProblem` reports a collector that removes the finalizer before it has recorded the owner.
 * Source: k8s.io/apiserver registry/generic/registry/store.go, deletionFinalizersForGarbageCollection.
 */
function orphanProblem({ kind, key, before }: ObjectChange, view: ComponentView): ReadProblem {
  if (isCommon(kind)) return undefined
  const { objects } = view
  const records = objects.history(configMaps, orphanedOwnersKey)
  const owner = before?.metadata.ownerReferences?.find((reference) => {
    const { uid } = reference
    const recorded = records.find(({ after }) => after?.data?.[uid] !== undefined)
    if (!recorded) return false
    const finalizersSince = (revision: number) =>
      ownerStates(objects, before, reference, revision).map((state) => state?.metadata.finalizers ?? [])
    const isReplaced =
      !finalizersSince(recorded.revision)[0]?.includes('orphan') ||
      finalizersSince(Math.min(recorded.revision, view.horizon)).flat().includes('foregroundDeletion')
    const states = objects.states(kind, key, recorded.revision).slice(0, -1)
    return (
      !isReplaced &&
      states.every((state) => state?.metadata.ownerReferences?.some((each) => each.uid === uid))
    )
  })
  return owner && `was deleted although ${owner.kind} ${owner.name} had orphaned it`
}

function collectionProblem(change: ObjectChange, view: ComponentView): ReadProblem {
  const { before, after } = change
  if (!before || change.key === orphanedOwnersKey) return undefined
  const { uid, namespace, ownerReferences = [] } = before.metadata
  const isGoing = (reference: OwnerReference, finalizers: readonly string[]): boolean =>
    ownerStates(view.objects, before, reference, view.horizon).some(
      (owner) =>
        !owner || (!isLive(owner) && finalizers.some((name) => owner.metadata.finalizers?.includes(name))),
    )
  if (beginsDeletion(change))
    return (
      unless(
        ownerReferences.length > 0 && ownerReferences.every((each) => isGoing(each, ['foregroundDeletion'])),
        'was deleted while an owner exists',
      ) ??
      orphanProblem(change, view) ??
      policyProblem(before, after, view)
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
  // A dependent that the collector fails to orphan would be deleted. So no stale cache excuses overlooking a
  // dependent that predates the owner's deletion.
  const deletedAt = view.objects.history(change.kind, change.key).findLast(beginsDeletion)?.revision ?? 0
  const known = isOrphaning
    ? new ComponentView(view.objects, view.wallMs, () => Math.max(view.horizon, deletedAt))
    : view
  // The custom dependents of a recorded owner are released later, and `orphanProblem` protects them.
  const isRecorded = isOrphaning && view.objects.get(configMaps, orphanedOwnersKey)?.data?.[uid] !== undefined
  const kinds = kindsIn(view.objects).filter((kind) => !isRecorded || isCommon(kind))
  const [left] = kinds.flatMap((kind) => known.matchingInEveryRecentState(kind, namespace, isDependent))
  return left && `was released before its dependent ${left.metadata.name}`
}

export const garbageCollectorInvariant: ControllerInvariant = {
  rule: 'An object is deleted when all its owners are gone and not before, in the way that the propagation policy asks for.',
  safety: [{ kind: undefined, check: collectionProblem }],
  findPendingWork: (objects) =>
    problemIf(objects.get(configMaps, orphanedOwnersKey), 'orphaned owners are still recorded') ??
    firstProblem(everything(objects), (object) => {
      const { ownerReferences = [], finalizers = [] } = object.metadata
      if (!isLive(object))
        return problemIf(
          finalizers.includes('orphan') || finalizers.includes('foregroundDeletion'),
          'waits for its dependents',
        )
      const owners = ownerReferences.map((each) => ownerStates(objects, object, each, Infinity))
      // An owner of an unknown kind has no states, and keeps the collector from deciding.
      const isUndecided = owners.some((states) => states.length === 0)
      return unless(isUndecided || owners.flat().every(Boolean), 'has outlived an owner')
    }),
}

/** A pod that predates the deletion of its namespace, and that every recent list has shown. */
function remainingPod(namespace: string, view: ComponentView): Pod | undefined {
  const deletedAt = view.objects.history(namespaces, namespace).findLast(beginsDeletion)?.revision
  const uids = view.objects.list(pods, namespace, deletedAt).map(({ metadata }) => metadata.uid)
  return view.matchingInEveryRecentState(pods, namespace, ({ metadata }) => uids.includes(metadata.uid))[0]
}

export const namespaceInvariant: ControllerInvariant = {
  rule: "A namespace's objects are deleted only while it terminates, and it is finalized only when it is empty.",
  safety: [
    {
      kind: undefined,
      check: ({ kind, before }, view) => {
        const namespace = kind.kind === pods.kind ? undefined : before?.metadata.namespace
        const pod = namespace === undefined ? undefined : remainingPod(namespace, view)
        return pod && `was deleted before the pod ${pod.metadata.name}`
      },
    },
    on(namespaces, ({ key, before, after }, view) => {
      const conditions = (after ?? before)?.status.conditions ?? []
      const reported = conditions.filter(({ status }) => status === 'True').map(({ type }) => type)
      if (conditions.length === 0) return 'was changed without a report on its content'
      if (!after?.spec.finalizers?.length)
        return unless(reported.length === 0, `was finalized despite ${reported}`)
      const isExplained = ['NamespaceContentRemaining', 'NamespaceDeletionContentFailure'].some((type) =>
        reported.includes(type),
      )
      return problemIf(!isExplained && remainingPod(key, view), 'does not report that a pod remains')
    }),
    {
      kind: undefined,
      check: ({ kind, before }, view) =>
        problemIf(
          kind.namespaced &&
            view.states(namespaces, undefined, before?.metadata.namespace ?? '').every(isLive),
          'was deleted in an active namespace',
        ),
    },
    on(namespaces, ({ key, after }, { objects }) => {
      if (after) return undefined
      return firstProblem(everything(objects), ({ metadata }) =>
        unless(metadata.namespace !== key, 'is left in it'),
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(namespaces), (namespace) => unless(isLive(namespace), 'is terminating')),
}

export const serviceAccountInvariant: ControllerInvariant = {
  rule: 'Each active namespace has a ServiceAccount named default.',
  safety: [
    on(serviceAccounts, ({ before, after }) =>
      problemIf(before || after?.metadata.name !== 'default', 'is not a new default account'),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(namespaces).filter(isLive), ({ metadata }) =>
      unless(objects.get(serviceAccounts, `${metadata.name}/default`), 'has no default account'),
    ),
}

const rootCaName = 'kube-root-ca.crt'
const isRootCa = (data: Readonly<Record<string, string>> | undefined): boolean =>
  Boolean(data?.['ca.crt']) && data?.['ca.crt'] !== 'wrong'

export const rootCaInvariant: ControllerInvariant = {
  rule: 'Each active namespace has a ConfigMap with the root certificate.',
  safety: [
    on(configMaps, ({ after }) =>
      unless(after?.metadata.name === rootCaName && isRootCa(after.data), 'is not the root certificate'),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(namespaces).filter(isLive), ({ metadata }) =>
      unless(
        isRootCa(objects.get(configMaps, `${metadata.name}/${rootCaName}`)?.data),
        'lacks the root certificate',
      ),
    ),
}

export const quotaInvariant: ControllerInvariant = {
  rule: "A ResourceQuota's status counts the objects that exist.",
  safety: [onUpdate(resourceQuotas, (_before, after, { objects }) => usageProblem(after, objects))],
  findPendingWork: (objects) =>
    firstProblem(objects.list(resourceQuotas), (quota) => {
      // Secrets can predate their quota, so their count is checked only here, after the faults.
      const usage: Readonly<Record<string, number>> = {
        ...trueUsageOf(quota, objects),
        secrets: objects.list(secrets, quota.metadata.namespace).length,
      }
      return unless(
        Object.entries(quota.spec.hard ?? {}).every(
          ([name, hard]) =>
            quota.status.hard?.[name] === hard && Number(quota.status.used?.[name]) === usage[name],
        ),
        `has the outdated status ${JSON.stringify(quota.status)}`,
      )
    }),
}

function isHealthyIn({ spec }: PodDisruptionBudget, pod: Pod): boolean {
  return (
    isLive(pod) &&
    !isPodTerminal(pod) &&
    isPodReady(pod) &&
    matchesLabels(labelSelectorFrom(spec.selector), pod.metadata.labels)
  )
}

/** How many healthy pods the budget needs. Undefined if that depends on the scale of a missing owner. */
function desiredHealthyOf({ metadata, spec }: PodDisruptionBudget, objects: ObjectLog): number | undefined {
  const { minAvailable, maxUnavailable, selector } = spec
  if (typeof minAvailable === 'number') return minAvailable
  const uids = objects
    .list(pods, metadata.namespace)
    .filter((pod) => matchesLabels(labelSelectorFrom(selector), pod.metadata.labels))
    .map((pod) => controllerOf(pod)?.uid)
    .filter(isDefined)
  const owners = objects.list(replicaSets).filter((set) => uids.includes(set.metadata.uid))
  if (owners.length < new Set(uids).size) return undefined
  const scale = owners.reduce((total, set) => total + set.spec.replicas, 0)
  // If the owners' scale is zero, the expected number of pods is unknown, so no disruption is allowed.
  if (scale === 0) return Infinity
  return minAvailable === undefined
    ? Math.max(0, scale - Number(maxUnavailable))
    : Math.ceil((scale * Number.parseInt(minAvailable, 10)) / 100)
}

export const disruptionInvariant: ControllerInvariant = {
  rule: 'A PodDisruptionBudget allows no more disruptions than its healthy pods permit, and remembers each eviction.',
  safety: [
    onUpdate(podDisruptionBudgets, (before, after, view) => {
      const { currentHealthy, desiredHealthy, disruptionsAllowed, disruptedPods = {} } = after.status
      const { namespace } = after.metadata
      const isPending = (name: string): boolean =>
        (parseApiTime(before.status.disruptedPods?.[name]) ?? 0) > view.wallMs - 110_000
      // A pod whose eviction is pending never counts as healthy, however stale the cache is. The controller
      // either finds the pod in `disruptedPods`, or sees that it is terminating.
      const healthy = view
        .all(pods, namespace)
        .filter((pod) => isHealthyIn(after, pod))
        .filter(({ metadata: { name } }) => !disruptedPods[name] && !isPending(name))
      const forgotten = view
        .matchingInEveryRecentState(pods, namespace, isLive)
        .find(({ metadata: { name } }) => isPending(name) && !disruptedPods[name])
      const { minAvailable } = after.spec
      // As in Kubernetes, a budget that cannot be computed allows nothing, and keeps its last counts.
      const isFailSafe =
        after.status.conditions?.some(({ reason }) => reason === 'SyncFailed') &&
        disruptionsAllowed === 0 &&
        currentHealthy === (before.status.currentHealthy ?? 0)
      return (
        unless(
          isFailSafe || currentHealthy <= countUids(healthy),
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
        problemIf(forgotten, `has forgotten the eviction of ${forgotten?.metadata.name}`)
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(podDisruptionBudgets), (budget) => {
      const { currentHealthy, disruptionsAllowed, disruptedPods, observedGeneration, conditions } =
        budget.status
      const desired = desiredHealthyOf(budget, objects)
      // Without a scale, Kubernetes keeps the last counts; see `upstream/cluster/transcripts/disruption.txt`.
      if (desired === undefined)
        return unless(
          disruptionsAllowed === 0 && findCondition(conditions, 'DisruptionAllowed')?.reason === 'SyncFailed',
          `does not report the missing owner of a pod: ${JSON.stringify(budget.status)}`,
        )
      const healthy = objects.list(pods, budget.metadata.namespace).filter((pod) => isHealthyIn(budget, pod))
      const allowed = Math.max(0, healthy.length - desired)
      return unless(
        currentHealthy === healthy.length &&
          disruptionsAllowed === allowed &&
          isConditionTrue(conditions, 'DisruptionAllowed') === allowed > 0 &&
          !disruptedPods &&
          observedGeneration === budget.metadata.generation,
        `has the outdated status ${JSON.stringify(budget.status)}`,
      )
    }),
}

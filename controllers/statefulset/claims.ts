/**
 * The PVCs of a StatefulSet. Each is created before its pod and retained by default. The retention policy is
 * implemented with owner references, which the garbage collector acts on:
 *
 *   whenDeleted: Delete   the StatefulSet owns the PVC
 *   whenScaled: Delete    a pod beyond `replicas` owns its PVC
 *
 * Source: KEP-1847; Kubernetes pkg/controller/statefulset/stateful_set_utils.go.
 */
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { controllerOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { Named, Pod, StatefulSet } from '../../lib/api/persisted.ts'
import type { OwnerReference, PersistentVolumeClaim } from '../../lib/api/types.ts'
import { keyOf, type WorkQueue } from '../../lib/client/index.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { reported } from './events.ts'
import { claimName, firstOrdinal, ordinalOf, podName, wantedReplicas } from './identity.ts'

const claimIndex = 'claim'

/** Normal while a namespace is deleted, so it is worth an Event but no warning in the log. */
export class ClaimBeingDeleted extends Error {}

/** A set waits for a PVC that is being deleted, and can set a PVC's owners only once the cache shows it. */
export function requeueOnClaimChange(context: ControllerContext, queue: WorkQueue): void {
  const sets = context.informer(statefulSets)
  sets.addIndex(claimIndex, (set) => claimsFor(set, 0).map(keyOf))
  const enqueue = (claim: PersistentVolumeClaim) => {
    for (const set of sets.byIndex(claimIndex, keyOf(claim).replace(/-\d+$/, '-0'))) queue.add(keyOf(set))
  }
  context
    .informer(persistentVolumeClaims)
    .onChange({ add: enqueue, update: (_, claim) => enqueue(claim), delete: enqueue })
}

/** Builds the PVCs for an ordinal. */
export function claimsFor(set: StatefulSet, ordinal: number): readonly Named<PersistentVolumeClaim>[] {
  const isDeletedWithSet = set.spec?.persistentVolumeClaimRetentionPolicy?.whenDeleted === 'Delete'
  return (set.spec?.volumeClaimTemplates ?? []).map((template) => ({
    ...template,
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: {
      ...template.metadata,
      name: claimName(template, set, ordinal),
      namespace: set.metadata.namespace,
      labels: { ...template.metadata.labels, ...set.spec?.selector.matchLabels },
      ...(isDeletedWithSet ? { ownerReferences: [ownerReferenceFor(set, statefulSets)] } : {}),
    },
  }))
}

/** A PVC's owner references under the retention policy. Unrelated references are preserved. Pure. */
export function claimOwners(
  set: StatefulSet,
  pod: Pod,
  { metadata }: PersistentVolumeClaim,
): readonly OwnerReference[] {
  const others = (metadata.ownerReferences ?? []).filter(
    ({ uid }) => uid !== set.metadata.uid && uid !== pod.metadata.uid,
  )
  if (others.some(({ controller }) => controller === true)) return others
  const { whenDeleted, whenScaled } = set.spec?.persistentVolumeClaimRetentionPolicy ?? {}
  if (whenScaled === 'Delete' && isScaledDown(set, pod)) return [...others, ownerReferenceFor(pod, pods)]
  return whenDeleted === 'Delete' ? [...others, ownerReferenceFor(set, statefulSets)] : others
}

function isScaledDown(set: StatefulSet, pod: Pod): boolean {
  const index = (ordinalOf(set, pod) ?? 0) - firstOrdinal(set)
  return index < 0 || index >= wantedReplicas(set)
}

/** Applies the retention policy to the pods' PVCs. Must run before pods are deleted. */
export async function reconcileClaimOwners(
  context: ControllerContext,
  { set, pods: owned }: { readonly set: StatefulSet; readonly pods: readonly Pod[] },
  signal: AbortSignal,
): Promise<void> {
  const { namespace } = set.metadata
  for (const pod of owned) {
    for (const template of set.spec?.volumeClaimTemplates ?? []) {
      const name = claimName(template, set, ordinalOf(set, pod) ?? 0)
      const claim = context.informer(persistentVolumeClaims).get(namespace, name)
      if (claim === undefined || claim.metadata.deletionTimestamp !== undefined) continue
      const ownerReferences = claimOwners(set, pod, claim)
      const isRunning = pod.status?.phase !== 'Pending' && !isScaledDown(set, pod)
      if (!isRunning) reportConflict(context, set, pod, claim)
      if (deepEqual(ownerReferences, claim.metadata.ownerReferences ?? [])) continue
      const next = { ...claim, metadata: { ...claim.metadata, ownerReferences } }
      const write = () =>
        ignoreNotFound(context.client.resource(persistentVolumeClaims, namespace).update(next, { signal }))
      await (isRunning ? reported(context, { set, verb: 'Update', pod: pod.metadata.name }, write) : write())
    }
  }
}

function reportConflict(
  context: ControllerContext,
  set: StatefulSet,
  pod: Pod,
  claim: PersistentVolumeClaim,
): void {
  const uid = controllerOf(claim)?.uid
  const deletes = Object.values(set.spec?.persistentVolumeClaimRetentionPolicy ?? {}).includes('Delete')
  if (!deletes || [undefined, set.metadata.uid, pod.metadata.uid].includes(uid)) return
  const message = `PersistentVolumeClaim ${claim.metadata.name} has another controller, so the retention policy is ignored for it`
  context.recorder('statefulset-controller').event(set, 'Warning', 'ConflictingController', message)
}

/** Whether a previous pod still owns one of the ordinal's PVCs, which the garbage collector will delete. */
export function hasStaleClaim(context: ControllerContext, set: StatefulSet, ordinal: number): boolean {
  return claimsFor(set, ordinal).some(({ metadata: { namespace, name } }) =>
    context
      .informer(persistentVolumeClaims)
      .get(namespace, name)
      ?.metadata.ownerReferences?.some(({ kind }) => kind === pods.kind),
  )
}

/** Creates an ordinal's missing PVCs. @throws ApiError if one is terminating */
export async function ensureClaims(
  context: ControllerContext,
  set: StatefulSet,
  ordinal: number,
  signal: AbortSignal,
): Promise<void> {
  const { namespace } = set.metadata
  const claims = context.client.resource(persistentVolumeClaims, namespace)
  for (const wanted of claimsFor(set, ordinal)) {
    const { name } = wanted.metadata
    const known = context.informer(persistentVolumeClaims).get(namespace, name)
    if (known === undefined) {
      await reported(context, { set, verb: 'Create', pod: podName(set, ordinal), claim: name }, () =>
        claims.create(wanted, { signal }),
      )
    } else if (known.metadata.deletionTimestamp !== undefined)
      throw new ClaimBeingDeleted(`pvc ${name} is being deleted`)
  }
}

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
import type { Named, PersistentVolumeClaim, Pod, StatefulSet, Unsaved } from '../../lib/api/persisted.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ReconcileContext, ControllerSetup } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import type { CacheView } from '../framework/reads.ts'
import { reported } from './events.ts'
import { claimName, firstOrdinal, ordinalOf, podName, wantedReplicas } from './identity.ts'

type StoredClaim = PersistentVolumeClaim
type Claims = CacheView<StoredClaim>

const ownerIndex = 'owner-uid'

/** This error is normal while a namespace is deleted, so it gets an Event but no warning in the log. */
export class ClaimBeingDeleted extends Error {}

export function watchClaims(setup: ControllerSetup): void {
  setup
    .watch(persistentVolumeClaims)
    .addIndex(ownerIndex, ({ metadata }) => (metadata.ownerReferences ?? []).map(({ uid }) => uid))
}

/** Builds the PVCs for an ordinal. */
export function claimsFor(
  set: StatefulSet,
  ordinal: number,
): readonly Named<Unsaved<PersistentVolumeClaim>>[] {
  const isDeletedWithSet = set.spec.persistentVolumeClaimRetentionPolicy?.whenDeleted === 'Delete'
  return (set.spec.volumeClaimTemplates ?? []).map((template) => ({
    ...template,
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: {
      ...template.metadata,
      name: claimName(template, set, ordinal),
      namespace: set.metadata.namespace,
      labels: { ...template.metadata.labels, ...set.spec.selector.matchLabels },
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
  const { whenDeleted, whenScaled } = set.spec.persistentVolumeClaimRetentionPolicy ?? {}
  if (whenScaled === 'Delete' && isScaledDown(set, pod)) return [...others, ownerReferenceFor(pod, pods)]
  return whenDeleted === 'Delete' ? [...others, ownerReferenceFor(set, statefulSets)] : others
}

function isScaledDown(set: StatefulSet, pod: Pod): boolean {
  const index = (ordinalOf(set, pod) ?? 0) - firstOrdinal(set)
  return index < 0 || index >= wantedReplicas(set)
}

/** A PVC with new owners. */
export interface OwnerChange {
  readonly claim: PersistentVolumeClaim
  /** Set if the PVC's pod is running. The change is then reported as an Event. */
  readonly runningPod?: string | undefined
}

/**
 * Applies the retention policy to the PVCs of `owned`. Unlike Kubernetes, it also releases the PVCs of pods
 * that no longer exist, or else they would be deleted with a set whose policy has become Retain.
 */
export function planClaimOwners(
  claims: Claims,
  set: StatefulSet,
  owned: readonly Pod[],
): readonly OwnerChange[] {
  const wanted = new Map<StoredClaim, { readonly owners: readonly OwnerReference[]; readonly pod?: Pod }>()
  const { uid, deletionTimestamp } = set.metadata
  if (set.spec.persistentVolumeClaimRetentionPolicy?.whenDeleted !== 'Delete')
    for (const claim of claims.byIndex(ownerIndex, uid))
      wanted.set(claim, { owners: ownersOf(claim).filter((owner) => owner.uid !== uid) })
  for (const pod of owned)
    for (const claim of claimsOf(claims, set, pod))
      wanted.set(claim, { owners: claimOwners(set, pod, claim), pod })
  return [...wanted]
    .map(([claim, { owners, pod }]) => {
      // A set that is being deleted may be orphaning its PVCs, and must not take them back.
      const isAllowed = (owner: OwnerReference): boolean =>
        deletionTimestamp === undefined || ownersOf(claim).some((known) => known.uid === owner.uid)
      const ownerReferences = owners.filter(isAllowed)
      if (claim.metadata.deletionTimestamp !== undefined || deepEqual(ownerReferences, ownersOf(claim)))
        return undefined
      const runningPod = pod && isRunning(set, pod) ? pod.metadata.name : undefined
      return { claim: { ...claim, metadata: { ...claim.metadata, ownerReferences } }, runningPod }
    })
    .filter(isDefined)
}

/** Must precede the deletion of pods. @throws ApiError, NetworkError */
export async function writeClaimOwners(
  context: ReconcileContext,
  set: StatefulSet,
  changes: readonly OwnerChange[],
): Promise<void> {
  for (const { claim, runningPod: pod } of changes) {
    const write = () => ignoreNotFound(context.update(persistentVolumeClaims, claim))
    await (pod === undefined ? write() : reported(context, { set, verb: 'Update', pod }, write))
  }
}

function ownersOf({ metadata }: PersistentVolumeClaim): readonly OwnerReference[] {
  return metadata.ownerReferences ?? []
}

function isRunning(set: StatefulSet, pod: Pod): boolean {
  return pod.status.phase !== 'Pending' && !isScaledDown(set, pod)
}

/** The PVCs of a pod that exist and are not being deleted. */
function claimsOf(claims: Claims, set: StatefulSet, pod: Pod): readonly StoredClaim[] {
  return (set.spec.volumeClaimTemplates ?? [])
    .map((template) => claims.get(set.metadata.namespace, claimName(template, set, ordinalOf(set, pod) ?? 0)))
    .filter(isDefined)
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
}

export function hasAllClaims(claims: Claims, set: StatefulSet, pod: Pod): boolean {
  return claimsOf(claims, set, pod).length === (set.spec.volumeClaimTemplates ?? []).length
}

export function reportConflicts(context: ReconcileContext, set: StatefulSet, owned: readonly Pod[]): void {
  if (!Object.values(set.spec.persistentVolumeClaimRetentionPolicy ?? {}).includes('Delete')) return
  for (const pod of owned.filter((each) => !isRunning(set, each))) {
    for (const claim of claimsOf(context.read(persistentVolumeClaims), set, pod)) {
      if ([undefined, set.metadata.uid, pod.metadata.uid].includes(controllerOf(claim)?.uid)) continue
      const message = `PersistentVolumeClaim ${claim.metadata.name} has another controller, so the retention policy is ignored for it`
      context.recorder('statefulset-controller').event(set, 'Warning', 'ConflictingController', message)
    }
  }
}

/** Whether a previous pod still owns one of the ordinal's PVCs, which the garbage collector will delete. */
export function hasStaleClaim(context: ReconcileContext, set: StatefulSet, ordinal: number): boolean {
  return claimsFor(set, ordinal).some(({ metadata: { namespace, name } }) =>
    context
      .read(persistentVolumeClaims)
      .get(namespace, name)
      ?.metadata.ownerReferences?.some(({ kind }) => kind === pods.kind),
  )
}

/** Creates an ordinal's missing PVCs. @throws ClaimBeingDeleted if one is terminating */
export async function ensureClaims(
  context: ReconcileContext,
  set: StatefulSet,
  ordinal: number,
): Promise<void> {
  const { namespace } = set.metadata

  for (const wanted of claimsFor(set, ordinal)) {
    const { name } = wanted.metadata
    const known = context.read(persistentVolumeClaims).get(namespace, name)
    if (known === undefined) {
      await reported(context, { set, verb: 'Create', pod: podName(set, ordinal), claim: name }, () =>
        context.create(persistentVolumeClaims, wanted),
      )
    } else if (known.metadata.deletionTimestamp !== undefined) {
      throw new ClaimBeingDeleted(`pvc ${name} is being deleted`)
    }
  }
}

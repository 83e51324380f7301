/**
 * Matches claims to volumes and binds them. The volume controller and the scheduler share these pure
 * functions.
 *
 *   claim ──spec.volumeName──▶ volume
 *         ◀──spec.claimRef (with the uid)──
 *
 * The volume is updated first. If two claims race for it, one update fails with a resourceVersion conflict.
 *
 * Source: k8s.io/component-helpers/storage/volume, pkg/controller/volume/persistentvolume.
 */
import { withFields } from '../meta/json.ts'
import { compareQuantities, tryParseQuantity, zeroQuantity, type Quantity } from '../meta/quantity.ts'
import { labelSelectorFrom, matchesLabels } from '../meta/selector.ts'
import type { Named } from '../persisted.ts'
import type {
  Node,
  ObjectMeta,
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
  TopologySelectorTerm,
} from '../types.ts'
import { matchesNodeSelector } from './node-affinity.ts'

/** Marks a claim that has been bound. If its volume disappears, the claim becomes Lost instead of Pending. */
export const bindCompletedAnnotation = 'pv.kubernetes.io/bind-completed'
/** Marks a binding that the controller made and may therefore undo. */
export const boundByControllerAnnotation = 'pv.kubernetes.io/bound-by-controller'
/** Names the provisioner that created a volume. */
export const provisionedByAnnotation = 'pv.kubernetes.io/provisioned-by'
/** Set on a claim by the scheduler: the node to provision the volume for. */
export const selectedNodeAnnotation = 'volume.kubernetes.io/selected-node'
/** These name the provisioner for a claim. Older provisioners read the second one. */
export const provisionerAnnotations = [
  'volume.kubernetes.io/storage-provisioner',
  'volume.beta.kubernetes.io/storage-provisioner',
] as const
/** The provisioner name for classes with statically provisioned volumes. */
export const noProvisioner = 'kubernetes.io/no-provisioner'

const classAnnotation = 'volume.beta.kubernetes.io/storage-class'

/** The claim's StorageClass name, or an empty string. */
export function claimClassOf(claim: PersistentVolumeClaim): string {
  return claim.metadata.annotations?.[classAnnotation] ?? claim.spec?.storageClassName ?? ''
}

/** The volume's StorageClass name, or an empty string. */
export function volumeClassOf(volume: PersistentVolume): string {
  return volume.metadata.annotations?.[classAnnotation] ?? volume.spec?.storageClassName ?? ''
}

export function storageOf(amounts: Readonly<Record<string, string | number>> | undefined): Quantity {
  return tryParseQuantity(amounts?.['storage']) ?? zeroQuantity
}

export function requestedStorage(claim: PersistentVolumeClaim): Quantity {
  return storageOf(claim.spec?.resources?.requests)
}

/** Whether the class uses WaitForFirstConsumer binding. */
export function waitsForConsumer(storageClass: StorageClass | undefined): boolean {
  return storageClass?.volumeBindingMode === 'WaitForFirstConsumer'
}

/** Whether the claim names a volume and its binding is complete. */
export function isClaimBound(claim: PersistentVolumeClaim): boolean {
  return (claim.spec?.volumeName ?? '') !== '' && hasAnnotation(claim, bindCompletedAnnotation)
}

/** Whether the volume's claimRef matches the claim by name, and by UID if it has one. */
export function isReservedFor(volume: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  const reference = volume.spec?.claimRef
  if (reference === undefined) return false
  const { namespace, name, uid } = claim.metadata
  if (reference.name !== name || reference.namespace !== namespace) return false
  return (reference.uid ?? '') === '' || reference.uid === uid
}

function areModesContained(claim: PersistentVolumeClaim, volume: PersistentVolume): boolean {
  const offered = volume.spec?.accessModes ?? []
  return (claim.spec?.accessModes ?? []).every((mode) => offered.includes(mode))
}

function volumeModeOf(object: PersistentVolume | PersistentVolumeClaim): string {
  return object.spec?.volumeMode ?? 'Filesystem'
}

/** Whether one uses Filesystem mode and the other Block mode. */
export function isVolumeModeDifferent(claim: PersistentVolumeClaim, volume: PersistentVolume): boolean {
  return volumeModeOf(claim) !== volumeModeOf(volume)
}

/** Returns upstream's message if the claim cannot bind to the volume that it names. */
export function mismatchOf(volume: PersistentVolume, claim: PersistentVolumeClaim): string | undefined {
  if (volume.metadata.deletionTimestamp !== undefined)
    return `the volume is marked for deletion ${JSON.stringify(volume.metadata.name)}`
  if (compareQuantities(storageOf(volume.spec?.capacity), requestedStorage(claim)) < 0)
    return 'requested PV is too small'
  if (volumeClassOf(volume) !== claimClassOf(claim)) return 'storageClassName does not match'
  if ((volume.spec?.volumeAttributesClassName ?? '') !== (claim.spec?.volumeAttributesClassName ?? ''))
    return 'volumeAttributesClassName does not match'
  if (isVolumeModeDifferent(claim, volume)) return 'incompatible volumeMode'
  return areModesContained(claim, volume) ? undefined : 'incompatible accessMode'
}

/** Whether the node satisfies the volume's node affinity. */
export function isVolumeReachable(volume: PersistentVolume, node: Node): boolean {
  const required = volume.spec?.nodeAffinity?.required
  return required === undefined || matchesNodeSelector(required, node)
}

/** Whether the node is within a class's allowed topologies. An empty list allows every node. */
export function matchesTopologies(terms: readonly TopologySelectorTerm[] | undefined, node: Node): boolean {
  if (terms === undefined || terms.length === 0) return true
  const labels = node.metadata.labels ?? {}
  return terms.some(({ matchLabelExpressions = [] }) =>
    matchLabelExpressions.every(({ key, values }) => values.includes(labels[key] ?? '')),
  )
}

export interface MatchOptions {
  /** Set by the scheduler to consider only volumes accessible from this node. */
  readonly node?: Node | undefined
  /** With delayed binding and no `node`, only pre-bound volumes match. */
  readonly isDelayed: boolean
  /** Names of volumes already chosen for other claims. */
  readonly taken?: ReadonlySet<string> | undefined
}

/**
 * Finds the best volume for a claim: a pre-bound volume if there is one, otherwise the smallest match. Ties
 * are broken by fewest access modes, then by name. `volumes` need not be filtered.
 */
export function findVolumeFor<V extends Named<PersistentVolume>>(
  claim: PersistentVolumeClaim,
  volumes: readonly V[],
  { node, isDelayed, taken }: MatchOptions,
): V | undefined {
  const isReachable = (volume: PersistentVolume) => node === undefined || isVolumeReachable(volume, node)
  const usable = volumes.filter(
    (volume) => taken?.has(volume.metadata.name) !== true && isUsable(volume, claim),
  )
  const reserved = usable.find((volume) => isReservedFor(volume, claim))
  if (reserved !== undefined) return isReachable(reserved) ? reserved : undefined
  if (node === undefined && isDelayed) return undefined
  const { selector } = claim.spec ?? {}
  const isSelected = (volume: PersistentVolume) =>
    selector === undefined || matchesLabels(labelSelectorFrom(selector), volume.metadata.labels)
  const free = usable.filter(
    (volume) =>
      volume.spec?.claimRef === undefined &&
      volume.status?.phase === 'Available' &&
      mismatchOf(volume, claim) === undefined &&
      isSelected(volume) &&
      isReachable(volume),
  )
  return free.toSorted(bySize)[0]
}

/** Checks that apply to both pre-bound and available volumes. */
function isUsable(volume: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  // The protection finalizer keeps a Bound volume until its claim is gone, so the binding must finish even if
  // the volume is being deleted.
  const isHalfBound = volume.status?.phase === 'Bound' && isReservedFor(volume, claim)
  return (
    (isHalfBound || (volume.metadata.deletionTimestamp === undefined && areModesContained(claim, volume))) &&
    !isVolumeModeDifferent(claim, volume) &&
    compareQuantities(storageOf(volume.spec?.capacity), requestedStorage(claim)) >= 0
  )
}

function bySize(a: Named<PersistentVolume>, b: Named<PersistentVolume>): number {
  return (
    (a.spec?.accessModes?.length ?? 0) - (b.spec?.accessModes?.length ?? 0) ||
    compareQuantities(storageOf(a.spec?.capacity), storageOf(b.spec?.capacity)) ||
    (a.metadata.name < b.metadata.name ? -1 : 1)
  )
}

/** Sets the volume's side of the binding. Returns the same object if it is already set. */
export function volumeBoundTo<V extends PersistentVolume>(volume: V, claim: PersistentVolumeClaim): V {
  const { namespace, name, uid, resourceVersion } = claim.metadata
  const known = volume.spec?.claimRef
  if (known?.uid === uid && known?.name === name && known?.namespace === namespace) return volume
  const claimRef = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace, name, uid, resourceVersion }
  const tied = { ...volume, spec: { ...volume.spec, claimRef } }
  return isReservedFor(volume, claim) ? tied : withAnnotation(tied, boundByControllerAnnotation, 'yes')
}

/** Sets the claim's side of the binding. Returns the same object if it is already set. */
export function claimBoundTo<C extends PersistentVolumeClaim>(claim: C, volume: Named<PersistentVolume>): C {
  const volumeName = volume.metadata.name
  const named =
    claim.spec?.volumeName === volumeName
      ? claim
      : withAnnotation({ ...claim, spec: { ...claim.spec, volumeName } }, boundByControllerAnnotation, 'yes')
  return withAnnotation(named, bindCompletedAnnotation, 'yes')
}

/** Unbinds a volume. If a user pre-bound it, it stays reserved for the claim's name. */
export function unboundVolume(volume: PersistentVolume): PersistentVolume {
  const { claimRef, ...spec } = volume.spec ?? {}
  if (hasAnnotation(volume, boundByControllerAnnotation))
    return withAnnotation({ ...volume, spec }, boundByControllerAnnotation, undefined)
  const reserved = claimRef && withFields(claimRef, { uid: undefined, resourceVersion: undefined })
  return { ...volume, spec: { ...spec, claimRef: reserved } }
}

interface Annotated {
  readonly metadata: ObjectMeta
}

export function hasAnnotation(object: Annotated, key: string): boolean {
  return object.metadata.annotations?.[key] !== undefined
}

/** Sets an annotation, or removes it if `value` is undefined. Returns the same object if nothing changes. */
export function withAnnotation<T extends Annotated>(object: T, key: string, value: string | undefined): T {
  const known = object.metadata.annotations ?? {}
  if (known[key] === value) return object
  const annotations = withFields<Readonly<Record<string, string | undefined>>>(known, { [key]: value })
  return { ...object, metadata: { ...object.metadata, annotations } }
}

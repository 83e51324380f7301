/**
 * Which volume a claim may have, and how the two are tied together. The volume controller and the scheduler
 * decide by the same functions. Pure.
 *
 *   claim ──spec.volumeName──▶ volume
 *         ◀──spec.claimRef (with the uid)──
 *
 * The volume is written first: two claims that want it write the same resourceVersion, and one of them loses.
 * Source: k8s.io/component-helpers/storage/volume, pkg/controller/volume/persistentvolume.
 */
import { withFields } from '../meta/json.ts'
import { compareQuantities, tryParseQuantity, zeroQuantity, type Quantity } from '../meta/quantity.ts'
import { labelSelectorFrom, matchesLabels } from '../meta/selector.ts'
import type {
  Node,
  ObjectMeta,
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
  TopologySelectorTerm,
} from '../types.ts'
import { matchesNodeSelector } from './node-affinity.ts'

/** On a claim: it was bound once. Without its volume it is lost, not new. */
export const bindCompletedAnnotation = 'pv.kubernetes.io/bind-completed'
/** On a claim or volume: the controller chose the other side, so it may undo that. */
export const boundByControllerAnnotation = 'pv.kubernetes.io/bound-by-controller'
/** On a volume: who made it. */
export const provisionedByAnnotation = 'pv.kubernetes.io/provisioned-by'
/** On a claim: the node for which the scheduler wants its volume made. */
export const selectedNodeAnnotation = 'volume.kubernetes.io/selected-node'
/** On a claim: who is to make its volume. The second is read by older provisioners. */
export const provisionerAnnotations = [
  'volume.kubernetes.io/storage-provisioner',
  'volume.beta.kubernetes.io/storage-provisioner',
] as const
/** The provisioner of classes whose volumes are made by hand. */
export const noProvisioner = 'kubernetes.io/no-provisioner'

const classAnnotation = 'volume.beta.kubernetes.io/storage-class'

/** The class that a claim asks for; '' for none. */
export function claimClassOf(claim: PersistentVolumeClaim): string {
  return claim.metadata.annotations?.[classAnnotation] ?? claim.spec?.storageClassName ?? ''
}

/** The class that a volume belongs to; '' for none. */
export function volumeClassOf(volume: PersistentVolume): string {
  return volume.metadata.annotations?.[classAnnotation] ?? volume.spec?.storageClassName ?? ''
}

export function storageOf(amounts: Readonly<Record<string, string | number>> | undefined): Quantity {
  return tryParseQuantity(amounts?.['storage']) ?? zeroQuantity
}

/** How much a claim asks for. */
export function requestedStorage(claim: PersistentVolumeClaim): Quantity {
  return storageOf(claim.spec?.resources?.requests)
}

/** True when volumes of the class wait for the pod that uses them. */
export function waitsForConsumer(storageClass: StorageClass | undefined): boolean {
  return storageClass?.volumeBindingMode === 'WaitForFirstConsumer'
}

/** Both sides know of each other, and the claim has said so. */
export function isClaimBound(claim: PersistentVolumeClaim): boolean {
  return (claim.spec?.volumeName ?? '') !== '' && hasAnnotation(claim, bindCompletedAnnotation)
}

/** The volume is kept for this claim: by its name, and by its uid where one is noted. */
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

/** True when one wants a file system and the other is a raw device. */
export function isVolumeModeDifferent(claim: PersistentVolumeClaim, volume: PersistentVolume): boolean {
  return volumeModeOf(claim) !== volumeModeOf(volume)
}

/** Why a claim that names this volume cannot have it; undefined when it can. In upstream's words. */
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

/** True when pods on the node can reach the volume. */
export function isVolumeReachable(volume: PersistentVolume, node: Node): boolean {
  const required = volume.spec?.nodeAffinity?.required
  return required === undefined || matchesNodeSelector(required, node)
}

/** True when volumes of a class with these topologies can be made for the node. No terms: anywhere. */
export function matchesTopologies(terms: readonly TopologySelectorTerm[] | undefined, node: Node): boolean {
  if (terms === undefined || terms.length === 0) return true
  const labels = node.metadata.labels ?? {}
  return terms.some(({ matchLabelExpressions = [] }) =>
    matchLabelExpressions.every(({ key, values }) => values.includes(labels[key] ?? '')),
  )
}

export interface MatchOptions {
  /** Only volumes that this node reaches: the scheduler's question. */
  readonly node?: Node | undefined
  /** The claim waits for its pod: without a node only what is reserved for it counts. */
  readonly isDelayed: boolean
  /** Names of volumes that are spoken for. */
  readonly taken?: ReadonlySet<string> | undefined
}

/**
 * The volume that a claim gets: the one that is reserved for it, else the smallest that fits, among equal
 * ones that with the fewest access modes, then the first by name. `volumes` may hold others than fitting
 * ones.
 */
export function findVolumeFor<V extends PersistentVolume>(
  claim: PersistentVolumeClaim,
  volumes: readonly V[],
  { node, isDelayed, taken }: MatchOptions,
): V | undefined {
  const isReachable = (volume: PersistentVolume) => node === undefined || isVolumeReachable(volume, node)
  const usable = volumes.filter(
    (volume) => taken?.has(volume.metadata.name ?? '') !== true && isUsable(volume, claim),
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

/** Holds for reserved and for free volumes. */
function isUsable(volume: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  return (
    volume.metadata.deletionTimestamp === undefined &&
    !isVolumeModeDifferent(claim, volume) &&
    compareQuantities(storageOf(volume.spec?.capacity), requestedStorage(claim)) >= 0
  )
}

function bySize(a: PersistentVolume, b: PersistentVolume): number {
  return (
    (a.spec?.accessModes?.length ?? 0) - (b.spec?.accessModes?.length ?? 0) ||
    compareQuantities(storageOf(a.spec?.capacity), storageOf(b.spec?.capacity)) ||
    ((a.metadata.name ?? '') < (b.metadata.name ?? '') ? -1 : 1)
  )
}

/** The volume with its half of the tie; the same object when it has it. */
export function volumeTiedTo<V extends PersistentVolume>(volume: V, claim: PersistentVolumeClaim): V {
  const { namespace, name, uid, resourceVersion } = claim.metadata
  const known = volume.spec?.claimRef
  if (known?.uid === uid && known?.name === name && known?.namespace === namespace) return volume
  const claimRef = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace, name, uid, resourceVersion }
  const tied = { ...volume, spec: { ...volume.spec, claimRef } }
  return isReservedFor(volume, claim) ? tied : withAnnotation(tied, boundByControllerAnnotation, 'yes')
}

/** The claim with its half of the tie; the same object when it has it. */
export function claimTiedTo<C extends PersistentVolumeClaim>(claim: C, volume: PersistentVolume): C {
  const volumeName = volume.metadata.name ?? ''
  const named =
    claim.spec?.volumeName === volumeName
      ? claim
      : withAnnotation({ ...claim, spec: { ...claim.spec, volumeName } }, boundByControllerAnnotation, 'yes')
  return withAnnotation(named, bindCompletedAnnotation, 'yes')
}

/**
 * The volume without a claim: free where the controller had chosen, still reserved by name where a person
 * had.
 */
export function volumeUntied(volume: PersistentVolume): PersistentVolume {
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

/** A copy with one annotation set, or taken away with undefined; the same object when nothing changes. */
export function withAnnotation<T extends Annotated>(object: T, key: string, value: string | undefined): T {
  const known = object.metadata.annotations ?? {}
  if (known[key] === value) return object
  const annotations = withFields<Readonly<Record<string, string | undefined>>>(known, { [key]: value })
  return { ...object, metadata: { ...object.metadata, annotations } }
}

/**
 * The node requirements of a pod's claims. Pure functions of the storage view.
 *
 *   bound ─────────────────▶ the node must have access to the volume
 *   WaitForFirstConsumer ──▶ match an available volume for the node, or provision one
 *   unbound, Immediate ────▶ the pod waits for the volume controller to bind it
 *
 * Source: pkg/scheduler/framework/plugins/volumebinding/binder.go, including the messages.
 */
import {
  claimClassOf,
  findVolumeFor,
  isClaimBound,
  isVolumeReachable,
  matchesTopologies,
  noProvisioner,
  requestedStorage,
  selectedNodeAnnotation,
  storageOf,
  waitsForConsumer,
} from '../../../lib/api/core/volume-binding.ts'
import { volumeClaimNameOf, foreignClaimProblem } from '../../../lib/api/core/volume-claims.ts'
import { compareQuantities } from '../../../lib/api/meta/quantity.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import type {
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
} from '../../../lib/api/persisted.ts'
import type { Volume } from '../../../lib/api/types.ts'
import type { PodInfo } from '../../cache/pod-info.ts'
import type { StorageView } from '../../storage-view.ts'

export interface PodClaims {
  readonly bound: readonly PersistentVolumeClaim[]
  /** Unbound WaitForFirstConsumer claims, smallest first. */
  readonly waiting: readonly PersistentVolumeClaim[]
  /** Unbound claims with immediate binding. */
  readonly immediate: readonly PersistentVolumeClaim[]
}

/** Groups the pod's claims by binding state, or returns why the pod is unschedulable. */
export function podClaims(view: StorageView, pod: PodInfo): PodClaims | string {
  const groups: Record<keyof PodClaims, PersistentVolumeClaim[]> = { bound: [], waiting: [], immediate: [] }
  for (const volume of pod.pod.spec.volumes ?? []) {
    const name = volumeClaimNameOf(pod.pod, volume)
    if (name === undefined) continue
    const claim = view.claim(pod.namespace, name)
    const problem = claimProblem(pod, volume, { name, claim })
    if (problem !== undefined) return problem
    if (claim === undefined) continue
    if (isClaimBound(claim)) groups.bound.push(claim)
    else if (isDelayed(view, claim)) groups.waiting.push(claim)
    else groups.immediate.push(claim)
  }
  groups.waiting.sort((a, b) => compareQuantities(requestedStorage(a), requestedStorage(b)))
  return groups
}

function isDelayed(view: StorageView, claim: PersistentVolumeClaim): boolean {
  const isPreBound = (claim.spec.volumeName ?? '') !== ''
  return !isPreBound && waitsForConsumer(view.storageClass(claimClassOf(claim)))
}

function claimProblem(
  pod: PodInfo,
  volume: Volume,
  { name, claim }: { readonly name: string; readonly claim: PersistentVolumeClaim | undefined },
): string | undefined {
  const isEphemeral = volume.ephemeral !== undefined
  if (claim === undefined) {
    return isEphemeral
      ? `waiting for ephemeral volume controller to create the persistentvolumeclaim "${name}"`
      : `persistentvolumeclaim "${name}" not found`
  }
  if (claim.status.phase === 'Lost')
    return `persistentvolumeclaim "${name}" bound to non-existent persistentvolume "${claim.spec.volumeName ?? ''}"`
  if (claim.metadata.deletionTimestamp !== undefined)
    return `persistentvolumeclaim "${name}" is being deleted`
  return isEphemeral ? foreignClaimProblem(pod.pod, claim) : undefined
}

/** The bindings and provisioning that the pod needs on a node. */
export interface NodeVolumes {
  readonly bindings: readonly { readonly claim: PersistentVolumeClaim; readonly volume: PersistentVolume }[]
  readonly provisions: readonly PersistentVolumeClaim[]
}

export const nodeReasons = {
  unreachable: 'node(s) had volume node affinity conflict',
  noneToBind: "node(s) didn't find available persistent volumes to bind",
  noSpace: 'node(s) did not have enough free storage',
  gone: 'node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)',
} as const

/** How the pod gets its volumes on this node, or why it cannot. */
export function volumesOnNode(view: StorageView, claims: PodClaims, node: Node): NodeVolumes | string {
  for (const { spec } of claims.bound) {
    const volume = view.volume(spec.volumeName ?? '')
    if (volume === undefined) return nodeReasons.gone
    if (!isVolumeReachable(volume, node)) return nodeReasons.unreachable
  }
  const bindings: { claim: PersistentVolumeClaim; volume: PersistentVolume }[] = []
  const provisions: PersistentVolumeClaim[] = []
  const taken = new Set<string>()
  for (const claim of claims.waiting) {
    const chosen = claim.metadata.annotations?.[selectedNodeAnnotation]
    if (chosen !== undefined && chosen !== node.metadata.name) return nodeReasons.noneToBind
    const volumes = view.volumesOf(claimClassOf(claim))
    const volume =
      chosen === undefined ? findVolumeFor(claim, volumes, { node, isDelayed: true, taken }) : undefined
    if (volume !== undefined) {
      taken.add(volume.metadata.name)
      bindings.push({ claim, volume })
      continue
    }
    const problem = provisionProblem(view, claim, node)
    if (problem !== undefined) return problem
    provisions.push(claim)
  }
  return { bindings, provisions }
}

function provisionProblem(view: StorageView, claim: PersistentVolumeClaim, node: Node): string | undefined {
  const storageClass = view.storageClass(claimClassOf(claim))
  if (storageClass === undefined || storageClass.provisioner === noProvisioner) return nodeReasons.noneToBind
  if (!matchesTopologies(storageClass.allowedTopologies, node)) return nodeReasons.noneToBind
  return hasSpace(view, { claim, storageClass, node }) ? undefined : nodeReasons.noSpace
}

/** Capacity is checked only for drivers that set `storageCapacity`. */
function hasSpace(
  view: StorageView,
  options: {
    readonly claim: PersistentVolumeClaim
    readonly storageClass: StorageClass
    readonly node: Node
  },
): boolean {
  const { claim, storageClass, node } = options
  const { csiDrivers, capacities } = view.informers
  const driver = csiDrivers.get(undefined, storageClass.provisioner)
  if (driver?.spec?.storageCapacity !== true) return true
  return capacities.list().some((capacity) => {
    const available = capacity.maximumVolumeSize ?? capacity.capacity
    return (
      capacity.storageClassName === storageClass.metadata.name &&
      available !== undefined &&
      compareQuantities(storageOf({ storage: available }), requestedStorage(claim)) >= 0 &&
      capacity.nodeTopology !== undefined &&
      matchesLabels(labelSelectorFrom(capacity.nodeTopology), node.metadata.labels)
    )
  })
}

/**
 * Computes the next action for a PVC. Pure.
 *
 *   unbound ──┬─ a PV matches ───────────────────▶ bind
 *             ├─ its class can provision ────────▶ provision (immediately, or once a pod is scheduled)
 *             └─ otherwise ──────────────────────▶ stay Pending, with an event
 *   bound ────┬─ its PV exists ──────────────────▶ bind (completes a partial binding)
 *             └─ deleted, or bound elsewhere ────▶ Lost
 *
 * Source: Kubernetes pkg/controller/volume/persistentvolume/pv_controller.go (syncClaim), including its
 * events.
 */
import {
  bindCompletedAnnotation,
  claimClassOf,
  findVolumeFor,
  hasAnnotation,
  isReservedFor,
  mismatchOf,
  selectedNodeAnnotation,
  waitsForConsumer,
} from '../../lib/api/core/volume-binding.ts'
import type { PersistentVolume, PersistentVolumeClaim, StorageClass } from '../../lib/api/persisted.ts'

export interface ClaimEventText {
  readonly type: 'Normal' | 'Warning'
  readonly reason: string
  readonly message: string
}

export interface ObservedClaim {
  readonly claim: PersistentVolumeClaim
  /** The free volumes of the PVC's class, and those that are reserved for the PVC. */
  readonly candidates: readonly PersistentVolume[]
  /** The PV in `spec.volumeName`. */
  readonly named: PersistentVolume | undefined
  /** The PVC's StorageClass, if that exists. */
  readonly storageClass: StorageClass | undefined
  /** The name of the default class. */
  readonly defaultClass: string | undefined
  /** Names of the pods that use the PVC and have no node yet. */
  readonly waitingPods: readonly string[]
}

export type ClaimPlan =
  | { readonly type: 'bind'; readonly volume: PersistentVolume }
  | { readonly type: 'provision' }
  /** Retroactive assignment of the default StorageClass. */
  | { readonly type: 'take-class'; readonly name: string }
  | { readonly type: 'pend'; readonly event: ClaimEventText | undefined }
  | { readonly type: 'lose'; readonly event: ClaimEventText }

export function planClaim(observed: ObservedClaim): ClaimPlan {
  if (hasAnnotation(observed.claim, bindCompletedAnnotation)) return planBound(observed)
  return (observed.claim.spec.volumeName ?? '') === '' ? planUnbound(observed) : planNamed(observed)
}

function warning(reason: string, message: string): ClaimEventText {
  return { type: 'Warning', reason, message }
}

function planBound({ claim, named }: ObservedClaim): ClaimPlan {
  const lost = (reason: string, message: string): ClaimPlan => ({
    type: 'lose',
    event: warning(reason, message),
  })
  if ((claim.spec.volumeName ?? '') === '')
    return lost(
      'ClaimLost',
      'Bound claim has lost reference to PersistentVolume. Data on the volume is lost!',
    )
  if (named === undefined)
    return lost('ClaimLost', 'Bound claim has lost its PersistentVolume. Data on the volume is lost!')
  const holder = named.spec.claimRef
  if (holder === undefined || holder.uid === claim.metadata.uid) return { type: 'bind', volume: named }
  return lost('ClaimMisbound', 'Two claims are bound to the same volume, this one is bound incorrectly')
}

/** Handles a PVC that requests a specific PV. */
function planNamed({ claim, named }: ObservedClaim): ClaimPlan {
  if (named === undefined) return { type: 'pend', event: undefined }
  const name = JSON.stringify(named.metadata.name)
  if (isReservedFor(named, claim)) return { type: 'bind', volume: named }
  if (named.spec.claimRef !== undefined)
    return {
      type: 'pend',
      event: warning('FailedBinding', `volume ${name} already bound to a different claim.`),
    }
  const problem = mismatchOf(named, claim)
  if (problem === undefined) return { type: 'bind', volume: named }
  const event = warning('VolumeMismatch', `Cannot bind to requested volume ${name}: ${problem}`)
  return { type: 'pend', event }
}

function planUnbound(observed: ObservedClaim): ClaimPlan {
  const { claim, candidates, storageClass, defaultClass } = observed
  const isDelayed = waitsForConsumer(storageClass)
  const volume = findVolumeFor(claim, candidates, { isDelayed })
  if (volume !== undefined) return { type: 'bind', volume }
  const wantsDefault = claim.spec.storageClassName === undefined && claimClassOf(claim) === ''
  if (wantsDefault && defaultClass !== undefined) return { type: 'take-class', name: defaultClass }
  if (isDelayed && !hasAnnotation(claim, selectedNodeAnnotation))
    return { type: 'pend', event: consumerEvent(observed.waitingPods) }
  if (claimClassOf(claim) !== '') return { type: 'provision' }
  const message = 'no persistent volumes available for this claim and no storage class is set'
  return { type: 'pend', event: { type: 'Normal', reason: 'FailedBinding', message } }
}

function consumerEvent(pods: readonly string[]): ClaimEventText {
  const type = 'Normal'
  if (pods.length === 0)
    return {
      type,
      reason: 'WaitForFirstConsumer',
      message: 'waiting for first consumer to be created before binding',
    }
  const message = `waiting for pod${pods.length > 1 ? 's' : ''} ${pods.join(',')} to be scheduled`
  return { type, reason: 'WaitForPodScheduled', message }
}

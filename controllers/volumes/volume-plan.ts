/**
 * Computes the next action for a PV. Pure.
 *
 *   Available ──claimed──▶ Bound ──PVC deleted──▶ Released ──┬─ Retain ─▶ left to the administrator
 *                                                            ├─ Delete ─▶ storage deleted, then the PV
 *                                                            └─ error ──▶ Failed, and retried
 *
 * Source: Kubernetes pkg/controller/volume/persistentvolume/pv_controller.go (syncVolume).
 */
import {
  hasAnnotation,
  isVolumeModeDifferent,
  provisionedByAnnotation,
} from '../../lib/api/core/volume-binding.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../lib/api/persisted.ts'
import { storageFinalizer } from './provisioning.ts'

export interface ObservedVolume {
  readonly volume: PersistentVolume
  /** The PVC with the uid in `claimRef`; undefined if there is none. */
  readonly claim: PersistentVolumeClaim | undefined
}

export type VolumePlan =
  | { readonly type: 'phase'; readonly phase: 'Available' | 'Bound' }
  /** The binding is partial. Syncing the PVC completes it. */
  | { readonly type: 'sync-claim' }
  /** The volume modes differ. Both objects get an event. */
  | { readonly type: 'mismatch' }
  /** The PVC is bound to another PV. */
  | { readonly type: 'unbind' }
  | { readonly type: 'reclaim' }
  /** The PV is being deleted, and its policy has changed so that its storage stays. */
  | { readonly type: 'keep-storage' }

export function planVolume({ volume, claim }: ObservedVolume): VolumePlan {
  const { claimRef, persistentVolumeReclaimPolicy } = volume.spec
  if (waitsForRetainedStorage(volume)) return { type: 'keep-storage' }
  if ((claimRef?.uid ?? '') === '') return { type: 'phase', phase: 'Available' }
  if (claim === undefined) return { type: 'reclaim' }
  const volumeName = claim.spec.volumeName ?? ''
  if (volumeName === volume.metadata.name) return { type: 'phase', phase: 'Bound' }
  if (volumeName === '')
    return isVolumeModeDifferent(claim, volume) ? { type: 'mismatch' } : { type: 'sync-claim' }
  const isSpare = hasAnnotation(volume, provisionedByAnnotation) && persistentVolumeReclaimPolicy === 'Delete'
  return isSpare ? { type: 'reclaim' } : { type: 'unbind' }
}

/** Source: sig-storage-lib-external-provisioner, controller/controller.go (handleProtectionFinalizer). */
function waitsForRetainedStorage({ metadata, spec, status }: PersistentVolume): boolean {
  const isHeld = metadata.deletionTimestamp !== undefined && metadata.finalizers?.includes(storageFinalizer)
  return isHeld === true && status.phase !== 'Bound' && spec.persistentVolumeReclaimPolicy !== 'Delete'
}

/**
 * `planVolume`: what a volume wants done next. Pure.
 *
 *   Available ──claim──▶ Bound ──claim gone──▶ Released ──┬─ Retain ──▶ stays, a person decides
 *                                                         ├─ Delete ──▶ storage removed, then the object
 *                                                         └─ trouble ─▶ Failed, and tried again
 *
 * Source: Kubernetes pkg/controller/volume/persistentvolume/pv_controller.go (syncVolume).
 */
import {
  hasAnnotation,
  isVolumeModeDifferent,
  provisionedByAnnotation,
} from '../../api/core/volume-binding.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../api/persisted.ts'

export interface ObservedVolume {
  readonly volume: PersistentVolume
  /** The very claim (by uid) that it is tied to; undefined when that is surely gone. */
  readonly claim: PersistentVolumeClaim | undefined
}

export type VolumePlan =
  | { readonly type: 'phase'; readonly phase: 'Available' | 'Bound' }
  /** The tie is half made: the claim's turn will finish it. */
  | { readonly type: 'look-at-claim' }
  /** The tie cannot be made: both are told why. */
  | { readonly type: 'mismatch' }
  /** The claim got another volume. */
  | { readonly type: 'untie' }
  | { readonly type: 'reclaim' }

export function planVolume({ volume, claim }: ObservedVolume): VolumePlan {
  const { claimRef, persistentVolumeReclaimPolicy } = volume.spec ?? {}
  if ((claimRef?.uid ?? '') === '') return { type: 'phase', phase: 'Available' }
  if (claim === undefined) return { type: 'reclaim' }
  const volumeName = claim.spec?.volumeName ?? ''
  if (volumeName === volume.metadata.name) return { type: 'phase', phase: 'Bound' }
  if (volumeName === '')
    return isVolumeModeDifferent(claim, volume) ? { type: 'mismatch' } : { type: 'look-at-claim' }
  const isSpare = hasAnnotation(volume, provisionedByAnnotation) && persistentVolumeReclaimPolicy === 'Delete'
  return isSpare ? { type: 'reclaim' } : { type: 'untie' }
}

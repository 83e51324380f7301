/**
 * Writes the binding between a PVC and a PV, and their phases. Every write has a resourceVersion
 * precondition.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { claimBoundTo, volumeBoundTo } from '../../lib/api/core/volume-binding.ts'
import { deepEqual, withFields } from '../../lib/api/meta/json.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../lib/api/persisted.ts'
import type { PersistentVolumeClaimStatus } from '../../lib/api/types.ts'
import type { ReconcileContext } from '../framework/controller.ts'

export interface VolumePhase {
  readonly phase: string
  readonly reason?: string | undefined
  readonly message?: string | undefined
}

/** Updates the PV's phase if it differs.  */
export async function setVolumePhase(
  context: ReconcileContext,
  volume: PersistentVolume,
  { phase, reason, message }: VolumePhase,
): Promise<PersistentVolume> {
  const known = volume.status
  const lastPhaseTransitionTime = known.phase === phase ? known.lastPhaseTransitionTime : context.now()
  const status = { phase, reason, message, lastPhaseTransitionTime }
  if (deepEqual(known, status)) return volume
  return await context.updateStatus(persistentVolumes, { ...volume, status })
}

/** Updates the PVC's status if it differs.  */
export async function setClaimStatus(
  context: ReconcileContext,
  claim: PersistentVolumeClaim,
  status: PersistentVolumeClaimStatus,
): Promise<PersistentVolumeClaim> {
  if (deepEqual(claim.status, status)) return claim
  return await context.updateStatus(persistentVolumeClaims, { ...claim, status })
}

/** The status of a claim without a volume. */
export function statusWithoutVolume(
  { status }: PersistentVolumeClaim,
  phase: 'Pending' | 'Lost',
): PersistentVolumeClaimStatus {
  return withFields(status, {
    phase,
    accessModes: undefined,
    capacity: undefined,
    currentVolumeAttributesClassName: undefined,
  })
}

/** The status of a bound PVC. Capacity is copied only at binding; afterwards, expansion updates it. */
export function statusWithVolume(
  { status }: PersistentVolumeClaim,
  { spec }: PersistentVolume,
): PersistentVolumeClaimStatus {
  const bound = withFields(status, { phase: 'Bound', accessModes: spec.accessModes })
  if (status.phase === 'Bound') return bound
  return withFields(bound, {
    capacity: spec.capacity,
    currentVolumeAttributesClassName: spec.volumeAttributesClassName,
  })
}

/** Binds the PV and PVC, or completes a partial binding. @throws Conflict if another PVC won the race */
export async function bindVolume(
  context: ReconcileContext,
  { claim, volume }: { readonly claim: PersistentVolumeClaim; readonly volume: PersistentVolume },
): Promise<void> {
  const tied = volumeBoundTo(volume, claim)
  const written = tied === volume ? volume : await context.update(persistentVolumes, tied)
  await setVolumePhase(context, written, { phase: 'Bound' })
  const named = claimBoundTo(claim, volume)

  const known = named === claim ? claim : await context.update(persistentVolumeClaims, named)
  await setClaimStatus(context, known, statusWithVolume(known, volume))
}

/** Applies a bound claim's new VolumeAttributesClass through its CSI driver, as the external resizer does. */
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import { isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import type { PersistentVolumeClaim } from '../../lib/api/persisted.ts'
import { isDriverFailure } from '../../lib/api/storage/csi-calls.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import { setClaimStatus } from './binding.ts'
import { mutableParametersOf, secretOf } from './csi-driver.ts'
import { callAnywhere, NoControllerService } from './drivers.ts'

export function needsModification({ spec, status }: PersistentVolumeClaim): boolean {
  if (status.phase !== 'Bound') return false
  const wanted = spec.volumeAttributesClassName || undefined
  return (
    status.modifyVolumeStatus !== undefined ||
    (wanted !== undefined && wanted !== status.currentVolumeAttributesClassName)
  )
}

export async function modifyVolume(context: ReconcileContext, claim: PersistentVolumeClaim): Promise<void> {
  const volume = context.read(persistentVolumes).get(undefined, claim.spec.volumeName ?? '')
  if (volume?.spec.claimRef?.uid !== claim.metadata.uid) return

  const recorder = context.recorder('volume_modify')
  const target = claim.spec.volumeAttributesClassName
  const write = (fields: PersistentVolumeClaim['status']) =>
    setClaimStatus(context, claim, withFields(claim.status, fields ?? {}))
  const { csi } = volume.spec
  if (!target) {
    await write({ modifyVolumeStatus: undefined })
    return
  }
  if (!csi) return recorder.event(claim, 'Warning', 'VolumeModifyFailed', 'only CSI volumes have attributes')
  try {
    const request = {
      volumeId: csi.volumeHandle,
      secrets: await secretOf(context, csi.controllerExpandSecretRef),
      mutableParameters: await mutableParametersOf(context, csi.driver, target),
    }
    await callAnywhere(context, { driver: csi.driver, method: 'ControllerModifyVolume', request })
    const spec = { ...volume.spec, volumeAttributesClassName: target }
    await context.update(persistentVolumes, { ...volume, spec })
    await write({ currentVolumeAttributesClassName: target, modifyVolumeStatus: undefined })
    recorder.event(claim, 'Normal', 'VolumeModifySuccessful', `The volume has the attributes of "${target}"`)
  } catch (error) {
    if (context.signal.aborted || isConflict(error)) throw error
    if (error instanceof NoControllerService)
      return recorder.event(
        claim,
        'Normal',
        'ExternalModifying',
        'waiting for an external controller to modify this PVC',
      )
    recorder.event(claim, 'Warning', 'VolumeModifyFailed', messageOf(error))
    const isRefused = isDriverFailure(error, 'InvalidArgument')
    const status = isNotFound(error) ? 'Pending' : isRefused ? 'Infeasible' : 'InProgress'
    await write({ modifyVolumeStatus: { targetVolumeAttributesClassName: target, status } })
    throw error
  }
}

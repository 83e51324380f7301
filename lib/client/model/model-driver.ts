/** The controller service of a CSI driver. It stores nothing: a volume's ID is its name. */
import { persistentVolumeClaims } from '../../api/core/persistent-volume-claim.ts'
import { valueAt } from '../../api/meta/json.ts'
import type { ApiWrite } from './api-backend.ts'
import type { ObjectLog } from './object-log.ts'

export function driverResponse({ body }: ApiWrite): unknown {
  switch (valueAt(body, ['method'])) {
    case 'CreateVolume':
      return { volume: { volumeId: valueAt(body, ['request', 'name']) } }
    case 'ControllerGetCapabilities':
      return { capabilities: [{ rpc: { type: 'PUBLISH_UNPUBLISH_VOLUME' } }] }
    default:
      return {}
  }
}

/** A volume is named after the uid of its claim, and must outlive the claim. */
export function driverCallProblem(objects: ObjectLog, { subresource, body }: ApiWrite): string | undefined {
  if (subresource !== 'storage' || valueAt(body, ['method']) !== 'DeleteVolume') return undefined
  const volumeId = valueAt(body, ['request', 'volumeId'])
  const claim = objects
    .list(persistentVolumeClaims)
    .find(({ metadata }) => `pvc-${metadata.uid}` === volumeId)
  return claim && `the volume of the claim ${claim.metadata.name} was deleted while the claim exists`
}

/**
 * StorageObjectInUseProtection adds a finalizer to new claims and volumes to block deletion while they are in
 * use. The controller manager removes it.
 * Source: k8s.io/kubernetes plugin/pkg/admission/storage/storageobjectinuseprotection.
 */
import { claimProtection, volumeProtection } from '../../api/core/volume-protection.ts'
import { type AdmissionPlugin, isCore } from './plugin.ts'

const finalizerOf = {
  persistentvolumeclaims: claimProtection,
  persistentvolumes: volumeProtection,
} as const
const resources = ['persistentvolumeclaims', 'persistentvolumes'] as const

export function storageObjectInUseProtection(): AdmissionPlugin {
  return {
    name: 'StorageObjectInUseProtection',
    async mutate(attributes, object) {
      if (attributes.operation !== 'CREATE' || attributes.subresource !== '') return object
      const resource = resources.find((one) => isCore(attributes, one))
      const { finalizers = [] } = object.metadata
      if (resource === undefined || finalizers.includes(finalizerOf[resource])) return object
      return {
        ...object,
        metadata: { ...object.metadata, finalizers: [...finalizers, finalizerOf[resource]] },
      }
    },
  }
}

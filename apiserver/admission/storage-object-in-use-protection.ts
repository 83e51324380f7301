/**
 * StorageObjectInUseProtection adds a finalizer to new claims and volumes to block deletion while they are in
 * use. The controller manager removes it.
 * Source: k8s.io/kubernetes plugin/pkg/admission/storage/storageobjectinuseprotection.
 */
import { claimProtection, volumeProtection } from '../../lib/api/core/volume-protection.ts'
import { attributesClassFinalizer } from '../../lib/api/storage/volume-attributes-class.ts'
import type { AdmissionPlugin } from './plugin.ts'

/** By `group/resource`. */
const finalizerOf = new Map([
  ['/persistentvolumeclaims', claimProtection],
  ['/persistentvolumes', volumeProtection],
  ['storage.k8s.io/volumeattributesclasses', attributesClassFinalizer],
])

export function storageObjectInUseProtection(): AdmissionPlugin {
  return {
    name: 'StorageObjectInUseProtection',
    async mutate(attributes, object) {
      if (attributes.operation !== 'CREATE' || attributes.subresource !== '') return object
      const finalizer = finalizerOf.get(`${attributes.kind.group}/${attributes.kind.resource}`)
      const { finalizers = [] } = object.metadata
      if (finalizer === undefined || finalizers.includes(finalizer)) return object
      return {
        ...object,
        metadata: { ...object.metadata, finalizers: [...finalizers, finalizer] },
      }
    },
  }
}

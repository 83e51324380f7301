/**
 * PersistentVolumeClaimResize rejects expansion of a claim unless its StorageClass allows it.
 * Source: k8s.io/kubernetes plugin/pkg/admission/storage/persistentvolume/resize.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import {
  compareQuantities,
  tryParseQuantity,
  zeroQuantity,
  type Quantity,
} from '../../lib/api/meta/quantity.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, isCore } from './plugin.ts'

export function persistentVolumeClaimResize(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'PersistentVolumeClaimResize',
    async validate(attributes) {
      const { operation, subresource, object, oldObject, kind, name } = attributes
      if (operation !== 'UPDATE' || subresource !== '' || !isCore(attributes, 'persistentvolumeclaims'))
        return
      if (!object || !oldObject || compareQuantities(sizeOf(object), sizeOf(oldObject)) <= 0) return
      const { spec, status } = asKind('PersistentVolumeClaim', oldObject)
      if (status?.phase !== 'Bound') {
        throw forbidden(kind, name, 'Only bound persistent volume claims can be expanded')
      }
      const className = spec?.storageClassName ?? ''
      const found = className === '' ? undefined : await lookUpObject(lookup, storageClasses, '', className)
      if (found && found.allowVolumeExpansion === true) return
      const text =
        'only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize'
      throw forbidden(kind, name, text)
    },
  }
}

function sizeOf(object: KubeObject): Quantity {
  const { spec } = asKind('PersistentVolumeClaim', object)
  return tryParseQuantity(spec?.resources?.requests?.['storage']) ?? zeroQuantity
}

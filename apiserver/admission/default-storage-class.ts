/**
 * DefaultStorageClass assigns the default class to a PersistentVolumeClaim that specifies none.
 * Source: k8s.io/kubernetes plugin/pkg/admission/storage/storageclass/setdefault.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { defaultStorageClassOf, storageClasses } from '../../lib/api/storage/storage-class.ts'
import { listObjectsOf, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, isCore } from './plugin.ts'

export function defaultStorageClass(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'DefaultStorageClass',
    async mutate(attributes, object) {
      const isClaim = isCore(attributes, 'persistentvolumeclaims') && attributes.subresource === ''
      if (!isClaim || attributes.operation !== 'CREATE') return object
      if (fieldOf(object['spec'], 'storageClassName') !== undefined) return object
      const name = await defaultClassName(lookup)
      if (name === undefined) return object
      const claim = asKind('PersistentVolumeClaim', object)
      return { ...claim, spec: { ...claim.spec, storageClassName: name } }
    },
  }
}

async function defaultClassName(lookup: Lookup): Promise<string | undefined> {
  const classes = await listObjectsOf(lookup, storageClasses, undefined)
  return defaultStorageClassOf(classes)?.metadata.name
}

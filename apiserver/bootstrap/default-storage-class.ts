/**
 * Creates the `standard` StorageClass, backed by node-local directories, so that claims work out of the box
 * as in kind and k3s. It is created only if the cluster has no StorageClass. A marker on the kube-system
 * namespace records that the check has run, so a deleted class is not recreated.
 */
import { namespaces } from '../../lib/api/core/namespace.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { localPathDriver } from '../../lib/api/storage/csi-calls.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { Parts } from '../parts.ts'
import { kindPrefix, storageKeyOf } from '../storage/keys.ts'
import { createIfMissing, ensureObject } from './writer.ts'

const doneAnnotation = 'skedia.dev/default-storage-class'
const namespace = 'kube-system'

const standard = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: {
    name: 'standard',
    annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' },
  },
  provisioner: localPathDriver,
  reclaimPolicy: 'Delete',
  volumeBindingMode: 'WaitForFirstConsumer',
  allowVolumeExpansion: true,
}

/** Must run after the system namespaces exist. @throws StoreError, ApiError */
export async function ensureDefaultStorageClass(parts: Parts): Promise<void> {
  const found = (await parts.storage.get(storageKeyOf(namespaces, '', namespace)))?.object()
  if (found === undefined || found.metadata.annotations?.[doneAnnotation] !== undefined) return
  const { objects } = await parts.storage.list({ prefix: kindPrefix(storageClasses) })
  if (objects.length === 0) await createIfMissing(parts, anyKind(storageClasses), standard)
  const outcome = objects.length === 0 ? 'made' : 'not-needed'
  await ensureObject(parts, anyKind(namespaces), found, (current) => {
    const annotations = { ...current.metadata.annotations, [doneAnnotation]: outcome }
    return { ...current, metadata: { ...current.metadata, annotations } }
  })
}

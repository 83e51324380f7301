/**
 * StorageClass `standard`: local folders on the nodes, so that claims work from the start, as in kind and
 * k3s. Made once in a cluster's life, and only where there is no class at all: whoever deletes it, or had
 * classes before, is not given it again. That it was looked into is noted on namespace kube-system.
 */
import { namespaces } from '../../api/core/namespace.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import { localPathDriver } from '../../api/storage/csi-calls.ts'
import { storageClasses } from '../../api/storage/storage-class.ts'
import type { Parts } from '../parts.ts'
import { kindPrefix, objectKey } from '../storage/keys.ts'
import { asObject } from '../storage/parse.ts'
import { createIfMissing, ensureObject } from './writer.ts'

const doneAnnotation = 'skedia.dev/default-storage-class'
const namespace = 'kube-system'

const standard = asObject({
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
})

/** Makes the class where none ever was. After the namespaces. @throws StoreError, ApiError */
export async function ensureDefaultStorageClass(parts: Parts): Promise<void> {
  const found = (await parts.storage.get(objectKey(namespaces, '', namespace)))?.object()
  if (found === undefined || found.metadata.annotations?.[doneAnnotation] !== undefined) return
  const { objects } = await parts.storage.list({ prefix: kindPrefix(storageClasses) })
  if (objects.length === 0) await createIfMissing(parts, anyKind(storageClasses), standard)
  const outcome = objects.length === 0 ? 'made' : 'not-needed'
  await ensureObject(parts, anyKind(namespaces), found, (current) => {
    const annotations = { ...current.metadata.annotations, [doneAnnotation]: outcome }
    return asObject({ ...current, metadata: { ...current.metadata, annotations } })
  })
}

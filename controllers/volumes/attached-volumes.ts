/**
 * Maintains `status.volumesAttached` of Nodes.
 * Source: Kubernetes pkg/controller/volume/attachdetach/statusupdater.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { managedAttachAnnotation, uniqueVolumeName } from '../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import type { Node, PersistentVolume, VolumeAttachment } from '../../lib/api/persisted.ts'
import type { AttachedVolume } from '../../lib/api/types.ts'
import { keyOf, type WorkQueue } from '../../lib/client/index.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'

/** An index of VolumeAttachments. */
export const nodeIndex = 'node'

/** The attached volumes for one node's VolumeAttachments. Pure. */
export function attachedVolumes(
  attachments: readonly VolumeAttachment[],
  volumeOf: (name: string) => PersistentVolume | undefined,
): readonly AttachedVolume[] {
  return attachments
    .filter(({ status }) => status?.attached === true)
    .flatMap(({ spec }) => volumeOf(spec.source.persistentVolumeName ?? '')?.spec?.csi ?? [])
    .map((csi) => ({ name: uniqueVolumeName(csi), devicePath: '' }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

/** Enqueues a node whose list changes, as the last report may have been compared with a stale node. */
export function watchNodes(context: ControllerContext, queue: WorkQueue): void {
  const attachments = context.informer(volumeAttachments)
  const enqueue = (node: Node) => {
    const isManaged = node.metadata.annotations?.[managedAttachAnnotation] !== undefined
    if (isManaged || attachments.byIndex(nodeIndex, keyOf(node)).length > 0) queue.add(keyOf(node))
  }
  context.informer(nodes).onChange({
    add: enqueue,
    update: (old, node) => {
      if (!deepEqual(old.status?.volumesAttached, node.status?.volumesAttached)) enqueue(node)
    },
  })
}

/** Patches the Node's status if it differs. @throws ApiError, NetworkError */
export async function reportAttached(
  context: ControllerContext,
  nodeName: string,
  signal: AbortSignal,
): Promise<void> {
  const node = context.informer(nodes).get(undefined, nodeName)
  if (node === undefined) return
  const attachments = context.informer(volumeAttachments).byIndex(nodeIndex, nodeName)
  const volumes = context.informer(persistentVolumes)
  const volumesAttached = attachedVolumes(attachments, (name) => volumes.get(undefined, name))
  if (deepEqual(volumesAttached, node.status?.volumesAttached ?? [])) return
  // In a merge patch, null deletes the field.
  const patch = { status: { volumesAttached: volumesAttached.length > 0 ? volumesAttached : null } }
  const options = { type: 'merge', subresource: 'status', signal } as const
  await ignoreNotFound(context.client.resource(nodes).patch(nodeName, patch, options))
}

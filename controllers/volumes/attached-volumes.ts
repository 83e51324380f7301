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
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ReconcileContext, ControllerSetup } from '../framework/controller.ts'

const nodeIndex = 'node'

/** The attached volumes for one node's VolumeAttachments. Pure. */
export function attachedVolumes(
  attachments: readonly VolumeAttachment[],
  volumeOf: (name: string) => PersistentVolume | undefined,
): readonly AttachedVolume[] {
  return attachments
    .filter(({ status }) => status.attached === true)
    .map(({ spec }) => volumeOf(spec.source.persistentVolumeName ?? '')?.spec.csi)
    .filter(isDefined)
    .map((csi) => ({ name: uniqueVolumeName(csi), devicePath: '' }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

export function reportAttachedVolumes(setup: ControllerSetup): void {
  setup.watch(volumeAttachments).addIndex(nodeIndex, ({ spec }) => [spec.nodeName])
  const only = ({ status }: Node): unknown => status.volumesAttached
  setup.reconcileEach(nodes, { name: 'volumes-attached', only, reconcile })
}

/**
 * Whether this leader has seen an attachment to the node. Until it has, the status of a Node without the
 * annotation for managed attachments is left alone.
 */
const notSeen = (): { hasAttachment: boolean } => ({ hasAttachment: false })

async function reconcile(context: ReconcileContext, node: Node): Promise<void> {
  const { name, annotations } = node.metadata
  const attachments = context.read(volumeAttachments).byIndex(nodeIndex, name)
  const seen = context.memory(notSeen)
  seen.hasAttachment ||= attachments.length > 0
  if (!seen.hasAttachment && annotations?.[managedAttachAnnotation] === undefined) return
  const volumesAttached = attachedVolumes(attachments, (volume) =>
    context.read(persistentVolumes).get(undefined, volume),
  )
  if (deepEqual(volumesAttached, node.status.volumesAttached ?? [])) return
  // In a merge patch, null deletes the field.
  const status = { volumesAttached: volumesAttached.length > 0 ? volumesAttached : null }
  await context.patch(nodes, node, { status }, { type: 'merge', subresource: 'status' })
}

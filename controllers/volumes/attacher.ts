/**
 * Calls the driver to attach the volume of a VolumeAttachment, and to detach it on deletion. A finalizer
 * keeps the object until it is detached.
 * Source: external-attacher `pkg/controller/csi_handler.go`.
 */
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { volumeCapabilityOf } from '../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import type { VolumeAttachment } from '../../lib/api/persisted.ts'
import type { VolumeAttachmentStatus } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import { secretOf } from './csi-driver.ts'
import { callAnywhere, NoControllerService } from './drivers.ts'

/** Reconciles one VolumeAttachment. @throws ApiError or NetworkError, which cause a retry */
export async function syncAttachment(context: ReconcileContext, attachment: VolumeAttachment): Promise<void> {
  const finalizer = `external-attacher/${attachment.spec.attacher.replaceAll(/[./]/g, '-')}`
  const { finalizers = [], deletionTimestamp } = attachment.metadata
  const isHeld = finalizers.includes(finalizer)
  const isDone = deletionTimestamp !== undefined ? !isHeld : attachment.status.attached === true
  if (isDone) return

  try {
    if (!(await attaches(context, attachment))) {
      // The driver needs no attach step, so it is just marked attached, as external-attacher does.
      if (deletionTimestamp === undefined) await write(context, attachment, { attached: true })
      return
    }
    if (deletionTimestamp === undefined) {
      const metadata = { finalizers: [...finalizers, finalizer] }
      const held = isHeld ? attachment : await context.setFields(volumeAttachments, attachment, { metadata })
      if (held) await attach(context, held)
    } else {
      await detach(context, attachment)
      await context.removeFinalizer(volumeAttachments, attachment, finalizer)
    }
  } catch (error) {
    // Without a reachable controller service, an external attacher is responsible.
    if (!(error instanceof NoControllerService)) throw error
  }
}

/** Whether the driver requires attach and detach calls. */
async function attaches(context: ReconcileContext, { spec }: VolumeAttachment): Promise<boolean> {
  const call = { driver: spec.attacher, method: 'ControllerGetCapabilities', request: {} } as const
  const { capabilities = [] } = await callAnywhere(context, call)
  return capabilities.some(({ rpc }) => rpc?.type === 'PUBLISH_UNPUBLISH_VOLUME')
}

async function write(
  context: ReconcileContext,
  attachment: VolumeAttachment,
  status: VolumeAttachmentStatus,
): Promise<void> {
  await context.updateStatus(volumeAttachments, { ...attachment, status })
}

function partsOf(context: ReconcileContext, { spec }: VolumeAttachment) {
  const volume = context.read(persistentVolumes).get(undefined, spec.source.persistentVolumeName ?? '')
  const known = context.read(csiNodes).get(undefined, spec.nodeName)
  const nodeId = known?.spec.drivers.find(({ name }) => name === spec.attacher)?.nodeID
  return { spec: volume?.spec ?? {}, csi: volume?.spec.csi, nodeId }
}

async function attach(context: ReconcileContext, attachment: VolumeAttachment): Promise<void> {
  const { spec, csi, nodeId } = partsOf(context, attachment)
  const { attacher, nodeName } = attachment.spec
  try {
    // A user can cause both of these failures, so throw ApiErrors, which are not logged as bugs.
    if (csi === undefined)
      throw serviceUnavailable(`the volume of attachment ${attachment.metadata.name} is gone`)
    if (nodeId === undefined) throw serviceUnavailable(`node "${nodeName}" has no CSI driver ${attacher}`)
    const request = {
      volumeId: csi.volumeHandle,
      nodeId,
      volumeCapability: volumeCapabilityOf({ ...spec, fsType: csi.fsType }),
      secrets: await secretOf(context, csi.controllerPublishSecretRef),
      volumeContext: csi.volumeAttributes,
    }
    const call = { driver: attacher, method: 'ControllerPublishVolume', request } as const
    const { publishContext } = await callAnywhere(context, call, nodeName)
    await write(context, attachment, { attached: true, attachmentMetadata: publishContext })
  } catch (error) {
    context.signal.throwIfAborted()
    const attachError = { message: messageOf(error), time: context.now() }
    await write(context, attachment, { attached: false, attachError })
    throw error
  }
}

async function detach(context: ReconcileContext, attachment: VolumeAttachment): Promise<void> {
  const { csi, nodeId } = partsOf(context, attachment)
  // There is nothing to detach if the volume or node no longer exists.
  if (csi === undefined || nodeId === undefined) return
  const { attacher, nodeName } = attachment.spec
  const request = {
    volumeId: csi.volumeHandle,
    nodeId,
    secrets: await secretOf(context, csi.controllerPublishSecretRef),
  }
  const call = { driver: attacher, method: 'ControllerUnpublishVolume', request } as const
  await callAnywhere(context, call, nodeName)
}

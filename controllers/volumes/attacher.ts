/**
 * Calls the driver to attach the volume of a VolumeAttachment, and to detach it on deletion. A finalizer
 * keeps the object until it is detached.
 * Source: external-attacher `pkg/controller/csi_handler.go`.
 */
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { volumeCapabilityOf } from '../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import type { VolumeAttachment } from '../../lib/api/persisted.ts'
import type { VolumeAttachmentStatus } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { secretOf } from './csi-driver.ts'
import { callAnywhere, NoControllerService } from './drivers.ts'

/** Reconciles one VolumeAttachment. @throws ApiError or NetworkError, which cause a retry */
export async function syncAttachment(
  context: ControllerContext,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const attachment = context.informer(volumeAttachments).get(undefined, name)
  if (attachment === undefined) return
  const finalizer = `external-attacher/${attachment.spec.attacher.replaceAll(/[./]/g, '-')}`
  const { finalizers = [], deletionTimestamp } = attachment.metadata
  const isHeld = finalizers.includes(finalizer)
  if (deletionTimestamp !== undefined ? !isHeld : attachment.status?.attached === true) return
  try {
    if (!(await attaches(context, attachment, signal))) {
      // The driver needs no attach step, so it is just marked attached, as external-attacher does.
      if (deletionTimestamp === undefined) await write(context, attachment, { attached: true }, signal)
      return
    }
    if (deletionTimestamp === undefined) {
      const held = isHeld
        ? attachment
        : await withFinalizers(context, attachment, [...finalizers, finalizer], signal)
      await attach(context, held, signal)
    } else {
      await detach(context, attachment, signal)
      const left = finalizers.filter((one) => one !== finalizer)
      await withFinalizers(context, attachment, left, signal)
    }
  } catch (error) {
    // Without a reachable controller service, an external attacher is responsible.
    if (!(error instanceof NoControllerService)) throw error
  }
}

async function withFinalizers(
  context: ControllerContext,
  attachment: VolumeAttachment,
  finalizers: readonly string[],
  signal: AbortSignal,
): Promise<VolumeAttachment> {
  const next = { ...attachment, metadata: withFields(attachment.metadata, { finalizers }) }
  const written = context.client.resource(volumeAttachments).update(next, { signal })
  return (await ignoreNotFound(written)) ?? next
}

/** Whether the driver requires attach and detach calls. */
async function attaches(
  context: ControllerContext,
  { spec }: VolumeAttachment,
  signal: AbortSignal,
): Promise<boolean> {
  const call = { driver: spec.attacher, method: 'ControllerGetCapabilities', request: {} } as const
  const { capabilities = [] } = await callAnywhere(context, call, { signal })
  return capabilities.some(({ rpc }) => rpc?.type === 'PUBLISH_UNPUBLISH_VOLUME')
}

async function write(
  context: ControllerContext,
  attachment: VolumeAttachment,
  status: VolumeAttachmentStatus,
  signal: AbortSignal,
): Promise<void> {
  await context.client.resource(volumeAttachments).updateStatus({ ...attachment, status }, { signal })
}

function partsOf(context: ControllerContext, { spec }: VolumeAttachment) {
  const volume = context.informer(persistentVolumes).get(undefined, spec.source.persistentVolumeName ?? '')
  const known = context.informer(csiNodes).get(undefined, spec.nodeName)
  const nodeId = known?.spec.drivers.find(({ name }) => name === spec.attacher)?.nodeID
  return { spec: volume?.spec ?? {}, csi: volume?.spec?.csi, nodeId }
}

async function attach(
  context: ControllerContext,
  attachment: VolumeAttachment,
  signal: AbortSignal,
): Promise<void> {
  const { spec, csi, nodeId } = partsOf(context, attachment)
  const { attacher, nodeName } = attachment.spec
  try {
    // A cache can be behind, so neither is a bug to log as an error.
    if (csi === undefined)
      throw serviceUnavailable(`the volume of attachment ${attachment.metadata.name} is gone`)
    if (nodeId === undefined) throw serviceUnavailable(`node "${nodeName}" has no CSI driver ${attacher}`)
    const request = {
      volumeId: csi.volumeHandle,
      nodeId,
      volumeCapability: volumeCapabilityOf({ ...spec, fsType: csi.fsType }),
      secrets: await secretOf(context, csi.controllerPublishSecretRef, signal),
      volumeContext: csi.volumeAttributes,
    }
    const call = { driver: attacher, method: 'ControllerPublishVolume', request } as const
    const { publishContext } = await callAnywhere(context, call, { preferred: nodeName, signal })
    await write(context, attachment, { attached: true, attachmentMetadata: publishContext }, signal)
  } catch (error) {
    signal.throwIfAborted()
    const attachError = { message: messageOf(error), time: context.now() }
    await write(context, attachment, { attached: false, attachError }, signal)
    throw error
  }
}

async function detach(
  context: ControllerContext,
  attachment: VolumeAttachment,
  signal: AbortSignal,
): Promise<void> {
  const { csi, nodeId } = partsOf(context, attachment)
  // There is nothing to detach if the volume or node no longer exists.
  if (csi === undefined || nodeId === undefined) return
  const { attacher, nodeName } = attachment.spec
  const request = {
    volumeId: csi.volumeHandle,
    nodeId,
    secrets: await secretOf(context, csi.controllerPublishSecretRef, signal),
  }
  const call = { driver: attacher, method: 'ControllerUnpublishVolume', request } as const
  await callAnywhere(context, call, { preferred: nodeName, signal })
}

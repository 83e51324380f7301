/**
 * Attaches CSI volumes to nodes. One reconciler creates and deletes VolumeAttachments according to where pods
 * run. Another calls the drivers, which upstream leaves to the external-attacher sidecar. A deleted
 * VolumeAttachment remains until the volume is detached.
 *
 * Source: Kubernetes pkg/controller/volume/attachdetach; external-attacher `pkg/controller`.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { attachmentNameOf } from '../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import type { PersistentVolume, Unsaved, VolumeAttachment } from '../../lib/api/persisted.ts'
import { objectKey } from '../../lib/client/index.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { ensureCreated } from '../framework/errors.ts'
import { reportAttachedVolumes } from './attached-volumes.ts'
import { reportAttachments } from './attachment-events.ts'
import { isSingleNode, planAttachments, unmountWaitMaxMs } from './attachment-plan.ts'
import { syncAttachment } from './attacher.ts'
import { podsUsing, watchPodsByClaim } from './claim-pods.ts'
import { watchDrivers } from './drivers.ts'

const component = 'attachdetach-controller'
const volumeIndex = 'volume'

export const attachDetachController: ControllerDefinition = {
  name: 'persistentvolume-attach-detach-controller',
  callsOutside: true,
  start: (setup) => {
    const keys = ({ spec }: VolumeAttachment) =>
      spec.source.persistentVolumeName ? [spec.source.persistentVolumeName] : []
    setup.watch(volumeAttachments).addIndex(volumeIndex, keys)
    setup.watch(csiDrivers)
    watchPodsByClaim(setup)
    watchDrivers(setup)
    // Attachments are a source of keys too, because a volume can be deleted before them.
    const sources = [
      setup.keysOf(persistentVolumes, { when: ({ spec }) => spec.csi !== undefined }),
      setup.keysOf(volumeAttachments, { keys }),
    ]
    setup.reconcileKeys({ name: 'attach-detach', sources, reconcile })
    setup.reconcileEach(volumeAttachments, {
      name: 'volume-attachments',
      only: withoutFailure,
      reconcile: (context, attachment) =>
        mayAttach(context, attachment) ? syncAttachment(context, attachment) : detach(context, [attachment]),
    })
    reportAttachedVolumes(setup)
    reportAttachments(setup)
  },
}

/**
 * The parts of an attachment whose changes queue it. The attach error is left out, or else writing an error
 * would cause a retry without backoff.
 */
function withoutFailure({ metadata, status }: VolumeAttachment): unknown {
  return [metadata.uid, metadata.deletionTimestamp, metadata.finalizers, status.attached === true]
}

/** The monotonic time at which the wait for an unmount began, by node. */
const noWaits = (): { sinceMs: ReadonlyMap<string, number> } => ({ sinceMs: new Map() })

async function reconcile(context: ReconcileContext, name: string): Promise<ReconcileResult | void> {
  const attachments = context.read(volumeAttachments).byIndex(volumeIndex, name)
  const volume = context.read(persistentVolumes).get(undefined, name)
  if (!volume) return detach(context, attachments.filter(isManaged))
  if (!volume.spec.csi) return
  const { attachRequired } = context.read(csiDrivers).get(undefined, volume.spec.csi.driver)?.spec ?? {}
  const { namespace, name: claimName = '' } = volume.spec.claimRef ?? {}
  const nowMs = context.platform.clock.monotonicMs()
  const waits = context.memory(noWaits)
  const sinceMs = (nodeName: string): number => waits.sinceMs.get(nodeName) ?? nowMs
  const plan = planAttachments({
    volume,
    pods: attachRequired === false ? [] : podsUsing(context, objectKey(namespace, claimName)),
    attachments,
    nodeOf: (nodeName) => context.read(nodes).get(undefined, nodeName),
    waitedMs: (nodeName) => nowMs - sinceMs(nodeName),
  })
  const leaving = [...plan.awaited, ...plan.detach.map(({ spec }) => spec.nodeName)]
  waits.sinceMs = new Map(leaving.map((nodeName) => [nodeName, sinceMs(nodeName)]))
  await detach(context, plan.detach)
  for (const nodeName of plan.attach)
    await ensureCreated(context.create(volumeAttachments, attachmentOf(context, volume, nodeName)))
  const message = `Multi-Attach error for volume "${name}" Volume is already exclusively attached to one node and can't be attached to another`
  for (const pod of plan.blocked)
    context.recorder(component).event(pod, 'Warning', 'FailedAttachVolume', message)
  const leftMs = plan.awaited
    .map((nodeName) => sinceMs(nodeName) + unmountWaitMaxMs - nowMs)
    .filter((ms) => ms > 0)
  return { requeueAfterMs: leftMs.length > 0 ? Math.min(...leftMs) : undefined }
}

/**
 * Returns false if the volume can be attached to only one node, and another attachment has it. A volume can
 * have two attachments if a creation timed out, and took effect after the controller had chosen another node.
 * The attachment that was stored first then wins.
 */
function mayAttach(context: ReconcileContext, attachment: VolumeAttachment): boolean {
  if (!isManaged(attachment) || attachment.status.attached) return true
  const name = attachment.spec.source.persistentVolumeName ?? ''
  const volume = context.read(persistentVolumes).get(undefined, name)
  if (!volume || !isSingleNode(volume)) return true
  const all = context
    .read(volumeAttachments)
    .only(withoutFailure)
    .byIndex(volumeIndex, name)
    .toSorted((a, b) => Number(a.metadata.resourceVersion) - Number(b.metadata.resourceVersion))
  const holder =
    all.find(({ status }) => status.attached) ??
    all.find(({ metadata }) => metadata.finalizers?.length) ??
    all[0]
  return holder?.metadata.uid === attachment.metadata.uid
}

/** Whether the attachment has a name that this controller gives, and is not being deleted. */
function isManaged({ metadata }: VolumeAttachment): boolean {
  return /^csi-[0-9a-f]{64}$/.test(metadata.name) && metadata.deletionTimestamp === undefined
}

async function detach(context: ReconcileContext, attachments: readonly VolumeAttachment[]): Promise<void> {
  for (const attachment of attachments) await context.delete(volumeAttachments, attachment)
}

function attachmentOf(
  context: ReconcileContext,
  { metadata, spec }: PersistentVolume,
  nodeName: string,
): Unsaved<VolumeAttachment> {
  const { driver = '', volumeHandle = '' } = spec.csi ?? {}
  const { crypto } = context.platform
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'VolumeAttachment',
    metadata: {
      name: attachmentNameOf({ driver, volumeHandle }, nodeName, (text) => toHex(crypto.digest(text))),
    },
    spec: { attacher: driver, nodeName, source: { persistentVolumeName: metadata.name } },
  }
}

/**
 * Attaches CSI volumes to nodes. One reconciler creates and deletes VolumeAttachments according to where pods
 * run. Another calls the drivers, which upstream leaves to the external-attacher sidecar. A deleted
 * VolumeAttachment remains until the volume is detached.
 *
 * Source: Kubernetes pkg/controller/volume/attachdetach; external-attacher `pkg/controller`.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { attachmentNameOf } from '../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import type { Named, PersistentVolume, Pod, Unsaved, VolumeAttachment } from '../../lib/api/persisted.ts'
import type { CSIDriver } from '../../lib/api/types.ts'
import { keyOf, objectKey, splitKey, type WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import {
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { createOnce, ignoreNotFound } from '../framework/errors.ts'
import { nodeIndex, reportAttached, watchNodes } from './attached-volumes.ts'
import { reportAttachments } from './attachment-events.ts'
import { isSingleNode, planAttachments } from './attachment-plan.ts'
import { syncAttachment } from './attacher.ts'
import { addClaimIndex, claimKeysOf, podsUsing } from './claim-pods.ts'
import { watchDrivers } from './drivers.ts'

const component = 'attachdetach-controller'
const volumeIndex = 'volume'
const pendingIndex = 'pending'
const requeueAfterMs = 2000

/** By volume and node, the monotonic time at which the wait for an unmount began. */
type Waits = Map<string, ReadonlyMap<string, number>>

interface State {
  readonly context: ControllerContext
  readonly waits: Waits
  /** By volume, the names of the attachments that were requested and that the cache has not shown since. */
  readonly unseen: Map<string, readonly string[]>
  /** By single-node volume, the uid of the attachment for which the driver may be called. */
  readonly holders: Map<string, string>
}

export const attachDetachController: Controller = {
  name: 'persistentvolume-attach-detach-controller',
  callsOutside: true,
  start: (context) => {
    const pods = context.informer(podResource)
    const claims = context.informer(persistentVolumeClaims)
    const attachments = context.informer(volumeAttachments)
    const volumes = context.informer(persistentVolumes)
    addClaimIndex(pods)
    attachments.addIndex(volumeIndex, ({ spec }) => [spec.source.persistentVolumeName ?? ''])
    attachments.addIndex(nodeIndex, ({ spec }) => [spec.nodeName])
    attachments.addIndex(pendingIndex, ({ metadata, status }) =>
      status?.attached && !metadata.deletionTimestamp ? [] : [''],
    )
    const state: State = { context, waits: new Map(), unseen: new Map(), holders: new Map() }
    const queue = context.reconciler('attach-detach', {
      reconcile: (name, signal) => reconcile(state, name, signal),
    })
    const requested = context.reconciler('volume-attachments', {
      reconcile: (name, signal) => {
        const attachment = attachments.get(undefined, name)
        if (attachment && !claimVolume(state, attachment)) return detach(context, [attachment], signal)
        return syncAttachment(context, name, signal)
      },
    })
    const reported = context.reconciler('volumes-attached', {
      reconcile: (name, signal) => reportAttached(context, name, signal),
    })
    watchDrivers(context, () => {
      for (const attachment of attachments.byIndex(pendingIndex, '')) requested.add(keyOf(attachment))
    })
    const enqueueForPod = (pod: Pod) => {
      if (!pod.spec?.nodeName) return
      for (const key of claimKeysOf(pod)) enqueueVolumeOf(context, queue, key)
    }
    pods.onChange({ add: enqueueForPod, update: (_, pod) => enqueueForPod(pod), delete: enqueueForPod })
    claims.onChange({ update: (_, claim) => enqueueVolumeOf(context, queue, keyOf(claim)) })
    // A volume can reach the cache after its claim and its pods, and be deleted before its attachments.
    const enqueueVolume = (volume: PersistentVolume) => {
      queue.add(keyOf(volume))
      for (const { spec } of attachments.byIndex(volumeIndex, keyOf(volume))) reported.add(spec.nodeName)
    }
    volumes.onChange({ add: enqueueVolume, delete: enqueueVolume })
    const enqueueDriver = ({ metadata }: Named<CSIDriver>) => {
      for (const volume of volumes.list())
        if (volume.spec?.csi?.driver === metadata.name) queue.add(keyOf(volume))
    }
    context.informer(csiDrivers).onChange({ add: enqueueDriver, delete: enqueueDriver })
    watchNodes(context, reported)
    reportAttachments(context)
    const syncDesiredAttachment = (attachment: VolumeAttachment) => {
      requested.add(keyOf(attachment))
      reported.add(attachment.spec.nodeName)
      queue.add(attachment.spec.source.persistentVolumeName ?? '')
    }
    attachments.onChange({
      add: syncDesiredAttachment,
      update: (old, one) => {
        if (!onlyRecordsFailure(old, one)) syncDesiredAttachment(one)
      },
      delete: (one) => {
        const volume = one.spec.source.persistentVolumeName ?? ''
        if (state.holders.get(volume) === one.metadata.uid) state.holders.delete(volume)
        syncDesiredAttachment(one)
      },
    })
  },
}

/** The attempt that failed is retried with backoff, which a reaction to its own error would bypass. */
function onlyRecordsFailure(old: VolumeAttachment, next: VolumeAttachment): boolean {
  const stateOf = ({ metadata, status }: VolumeAttachment) => [
    metadata.uid,
    metadata.deletionTimestamp,
    metadata.finalizers,
    status?.attached === true,
  ]
  return next.status?.attachError !== undefined && deepEqual(stateOf(old), stateOf(next))
}

function enqueueVolumeOf(context: ControllerContext, queue: WorkQueue, claimKey: string): void {
  const { namespace, name } = splitKey(claimKey)
  const volumeName = context.informer(persistentVolumeClaims).get(namespace, name)?.spec?.volumeName ?? ''
  if (volumeName !== '') queue.add(volumeName)
}

async function reconcile(
  state: State,
  name: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { context, waits, unseen } = state
  const attachments = await attachmentsOf(state, name, signal)
  const nowMs = context.platform.clock.monotonicMs()
  const earlier = waits.get(name)
  const sinceMs = (nodeName: string) => earlier?.get(nodeName) ?? nowMs
  waits.delete(name)
  const volume = context.informer(persistentVolumes).get(undefined, name)
  const csi = volume?.spec?.csi
  if (volume === undefined && name !== '') await detach(context, attachments.filter(isOwn), signal)
  if (volume === undefined || csi === undefined) return undefined
  const { attachRequired } = context.informer(csiDrivers).get(undefined, csi.driver)?.spec ?? {}
  const { namespace, name: claimName = '' } = volume.spec?.claimRef ?? {}
  const claimKey = objectKey(namespace, claimName)
  const plan = planAttachments({
    volume,
    pods: attachRequired === false ? [] : podsUsing(context.informer(podResource), claimKey),
    attachments,
    nodeOf: (nodeName) => context.informer(nodes).get(undefined, nodeName),
    waitedMs: (nodeName) => nowMs - sinceMs(nodeName),
  })
  if (unseen.has(name))
    sometimes('volumes: an attachment that the cache lacks keeps a pod waiting', plan.blocked.length > 0)
  const leaving = [...plan.awaited, ...plan.detach.map(({ spec }) => spec.nodeName)]
  if (leaving.length > 0) waits.set(name, new Map(leaving.map((nodeName) => [nodeName, sinceMs(nodeName)])))
  const resource = context.client.resource(volumeAttachments)
  await detach(context, plan.detach, signal)
  for (const nodeName of plan.attach) {
    const attachment = attachmentOf(context, volume, nodeName)
    unseen.set(name, [...(unseen.get(name) ?? []), attachment.metadata.name ?? ''])
    await createOnce(resource.create(attachment, { signal }))
  }
  const message = `Multi-Attach error for volume "${name}" Volume is already exclusively attached to one node and can't be attached to another`
  for (const pod of plan.blocked)
    context.recorder(component).event(pod, 'Warning', 'FailedAttachVolume', message)
  if (plan.awaited.length + plan.blocked.length > 0) return { requeueAfterMs }
  return unseen.has(name) ? afterCreate : undefined
}

/**
 * Returns false if a single-node volume belongs to another attachment. It has two if a creation timed out
 * and took effect after the controller had chosen another node.
 */
function claimVolume({ context, holders }: State, attachment: VolumeAttachment): boolean {
  const name = attachment.spec.source.persistentVolumeName ?? ''
  const volume = context.informer(persistentVolumes).get(undefined, name)
  if (!volume || !isSingleNode(volume) || !isOwn(attachment) || attachment.status?.attached) return true
  const all = context.informer(volumeAttachments).byIndex(volumeIndex, name)
  const holder =
    all.find(({ status }) => status?.attached) ??
    all.find(({ metadata }) => metadata.uid === holders.get(name)) ??
    all.find(({ metadata }) => metadata.finalizers?.length) ??
    attachment
  holders.set(name, holder.metadata.uid)
  return holder.metadata.uid === attachment.metadata.uid
}

/** Whether it has a name that this controller gives, and has not been deleted yet. */
function isOwn({ metadata }: VolumeAttachment): boolean {
  return /^csi-[0-9a-f]{64}$/.test(metadata.name) && metadata.deletionTimestamp === undefined
}

async function detach(
  { client }: ControllerContext,
  attachments: readonly VolumeAttachment[],
  signal: AbortSignal,
): Promise<void> {
  const resource = client.resource(volumeAttachments)
  for (const { metadata } of attachments)
    await ignoreNotFound(resource.delete(metadata.name, { preconditions: { uid: metadata.uid }, signal }))
}

/** Includes those that the cache lacks, or a single-node volume could be attached to a second node. */
async function attachmentsOf(
  { context, unseen }: State,
  volume: string,
  signal: AbortSignal,
): Promise<readonly VolumeAttachment[]> {
  const resource = context.client.resource(volumeAttachments)
  const cached = context.informer(volumeAttachments).byIndex(volumeIndex, volume)
  const live: VolumeAttachment[] = []
  for (const name of unseen.get(volume) ?? []) {
    const isCached = cached.some(({ metadata }) => metadata.name === name)
    const found = isCached ? undefined : await ignoreNotFound(resource.get(name, { signal }))
    if (found) live.push(found)
  }
  if (live.length === 0) unseen.delete(volume)
  else unseen.set(volume, live.map(keyOf))
  return [...cached, ...live]
}

function attachmentOf(
  context: ControllerContext,
  { metadata, spec }: PersistentVolume,
  nodeName: string,
): Unsaved<VolumeAttachment> {
  const { driver = '', volumeHandle = '' } = spec?.csi ?? {}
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

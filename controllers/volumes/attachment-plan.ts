/**
 * Decides which nodes a volume should be attached to. Pure.
 *
 * A volume is attached to every node with a pod that uses it, and stays attached while the node reports it in
 * `volumesInUse`. A single-node volume must be detached before it moves. It is force-detached from an
 * out-of-service node, or after six minutes from a NotReady node.
 *
 * Source: Kubernetes pkg/controller/volume/attachdetach/reconciler.
 */
import { uniqueVolumeName } from '../../lib/api/storage/csi-volumes.ts'
import type { Node, PersistentVolume, Pod, VolumeAttachment } from '../../lib/api/persisted.ts'
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { isNodeReady, isOutOfService } from '../framework/node-state.ts'

export const unmountWaitMaxMs = 360_000

export interface ObservedAttachments {
  readonly volume: PersistentVolume
  /** Pods that use the volume. */
  readonly pods: readonly Pod[]
  readonly attachments: readonly VolumeAttachment[]
  readonly nodeOf: (name: string) => Node | undefined
  /** For how long the volume has waited for this node to unmount it. */
  readonly waitedMs: (nodeName: string) => number
}

export interface AttachmentPlan {
  /** Names of nodes. */
  readonly attach: readonly string[]
  readonly detach: readonly VolumeAttachment[]
  /** Pods that wait because the volume is on another node. */
  readonly blocked: readonly Pod[]
  /** Nodes that have no pod for the volume but still have it mounted. */
  readonly awaited: readonly string[]
}

export function isSingleNode({ spec }: PersistentVolume): boolean {
  return spec.accessModes.every((mode) => mode.startsWith('ReadWriteOnce'))
}

export function planAttachments({
  volume,
  pods,
  attachments,
  nodeOf,
  waitedMs,
}: ObservedAttachments): AttachmentPlan {
  const csi = volume.spec.csi
  const placed = pods.filter((pod) => (pod.spec.nodeName ?? '') !== '' && !isPodTerminal(pod))
  const wanted = [...new Set(placed.map((pod) => pod.spec.nodeName ?? ''))].sort()
  const name = csi === undefined ? '' : uniqueVolumeName(csi)
  const isInUse = (nodeName: string) => {
    const node = nodeOf(nodeName)
    if (!node?.status.volumesInUse?.includes(name) || isOutOfService(node)) return false
    return isNodeReady(node) || waitedMs(nodeName) < unmountWaitMaxMs
  }
  const spare = attachments.filter(
    ({ spec, metadata }) => !wanted.includes(spec.nodeName) && metadata.deletionTimestamp === undefined,
  )
  const detach = spare.filter(({ spec }) => !isInUse(spec.nodeName))
  const isExclusive = isSingleNode(volume)
  const holders = attachments.map(({ spec }) => spec.nodeName)
  const missing = wanted.filter((nodeName) => !holders.includes(nodeName))
  const isTaken = isExclusive && holders.length > 0
  const attach = isTaken ? [] : isExclusive ? missing.slice(0, 1) : missing
  const blocked = placed.filter(
    (pod) => missing.includes(pod.spec.nodeName ?? '') && !attach.includes(pod.spec.nodeName ?? ''),
  )
  return { attach, detach, blocked, awaited: spare.map(({ spec }) => spec.nodeName).filter(isInUse) }
}

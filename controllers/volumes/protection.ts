/**
 * Claims and volumes in use are not deleted: a finalizer keeps them Terminating until the last pod of the
 * claim is gone, or the volume has no claim any more. What was made before there was a finalizer gets it
 * here.
 *
 * Source: Kubernetes pkg/controller/volume/{pvcprotection,pvprotection}.
 */
import { persistentVolumeClaims } from '../../api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../api/core/persistent-volume.ts'
import { isPodScheduled } from '../../api/core/pod-conditions.ts'
import { pods as podResource } from '../../api/core/pod.ts'
import { claimNameOf } from '../../api/core/volume-claims.ts'
import { claimProtection, volumeProtection } from '../../api/core/volume-protection.ts'
import type { PersistentVolume, PersistentVolumeClaim, Pod } from '../../api/persisted.ts'
import type { ObjectMeta, Volume } from '../../api/types.ts'
import { keyOf, listAll, splitKey } from '../../client/index.ts'
import type { Controller, ControllerContext } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { addClaimIndex, claimKeysOf, podsUsing } from './claim-pods.ts'

/** The finalizers that an object should have, or undefined when it has them. Pure. */
export function planProtection(
  { finalizers = [], deletionTimestamp }: ObjectMeta,
  finalizer: string,
  isUsed: boolean,
): readonly string[] | undefined {
  const isProtected = finalizers.includes(finalizer)
  if (deletionTimestamp === undefined) return isProtected ? undefined : [...finalizers, finalizer]
  return isProtected && !isUsed ? finalizers.filter((one) => one !== finalizer) : undefined
}

/**
 * A pod without a node does not count: no kubelet starts it with a claim that is going. Nor does one whose
 * processes have ended, for a claim of its own: in a foreground deletion the pod waits for the claim.
 */
export function usesClaim(pod: Pod, name: string): boolean {
  const isShutDown =
    pod.metadata.deletionTimestamp !== undefined && pod.metadata.deletionGracePeriodSeconds === 0
  const isUse = (volume: Volume) =>
    claimNameOf(pod, volume) === name && (volume.ephemeral === undefined || !isShutDown)
  return isPodScheduled(pod) && (pod.spec?.volumes ?? []).some(isUse)
}

/** Takes the finalizer from claims that no pod uses. */
export const claimProtectionController: Controller = {
  name: 'persistentvolumeclaim-protection-controller',
  start: (context) => {
    const claims = context.informer(persistentVolumeClaims)
    const pods = context.informer(podResource)
    addClaimIndex(pods)
    const queue = context.reconciler('claim-protection', {
      reconcile: (key, signal) => reconcileClaim(context, key, signal),
    })
    const look = (claim: PersistentVolumeClaim) => queue.add(keyOf(claim))
    claims.onChange({ add: look, update: (_, claim) => look(claim) })
    const lookAtPod = (pod: Pod) => {
      for (const key of claimKeysOf(pod)) queue.add(key)
    }
    pods.onChange({
      update: (_, pod) => {
        if (pod.metadata.deletionTimestamp !== undefined) lookAtPod(pod)
      },
      delete: lookAtPod,
    })
  },
}

async function reconcileClaim(context: ControllerContext, key: string, signal: AbortSignal): Promise<void> {
  const { namespace, name } = splitKey(key)
  const claim = context.informer(persistentVolumeClaims).get(namespace, name)
  if (claim === undefined) return
  const isUser = (pod: Pod) => usesClaim(pod, name)
  const isUsed = podsUsing(context.informer(podResource), key).some(isUser)
  if (planProtection(claim.metadata, claimProtection, isUsed) === undefined) return
  // Data may be lost by a mistake here: the server is asked, for a pod that the cache does not show yet.
  const isLeaving = claim.metadata.deletionTimestamp !== undefined
  const live = isLeaving
    ? await listAll(context.client.resource(podResource, namespace), { signal })
    : undefined
  const finalizers = planProtection(claim.metadata, claimProtection, live?.items.some(isUser) ?? false)
  if (finalizers === undefined) return
  const next = { ...claim, metadata: { ...claim.metadata, finalizers } }
  await ignoreNotFound(context.client.resource(persistentVolumeClaims, namespace).update(next, { signal }))
}

/** Takes the finalizer from volumes that no claim has. */
export const volumeProtectionController: Controller = {
  name: 'persistentvolume-protection-controller',
  start: (context) => {
    const volumes = context.informer(persistentVolumes)
    const queue = context.reconciler('volume-protection', {
      reconcile: async (name, signal) => {
        const volume = volumes.get(undefined, name)
        if (volume === undefined) return
        const isUsed = volume.status?.phase === 'Bound'
        const finalizers = planProtection(volume.metadata, volumeProtection, isUsed)
        if (finalizers === undefined) return
        const next = { ...volume, metadata: { ...volume.metadata, finalizers } }
        await ignoreNotFound(context.client.resource(persistentVolumes).update(next, { signal }))
      },
    })
    const look = (volume: PersistentVolume) => queue.add(keyOf(volume))
    volumes.onChange({ add: look, update: (_, volume) => look(volume) })
  },
}

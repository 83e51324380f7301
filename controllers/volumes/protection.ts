/**
 * PVC and PV protection. A finalizer keeps a PVC while a pod uses it, and a PV while it is bound. It is also
 * added to objects that lack it.
 *
 * Source: Kubernetes pkg/controller/volume/{pvcprotection,pvprotection}.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { isPodScheduled } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { claimNameOf } from '../../lib/api/core/volume-claims.ts'
import { claimProtection, volumeProtection } from '../../lib/api/core/volume-protection.ts'
import type { PersistentVolume, PersistentVolumeClaim, Pod } from '../../lib/api/persisted.ts'
import {
  attributesClassFinalizer,
  volumeAttributesClasses,
} from '../../lib/api/storage/volume-attributes-class.ts'
import type { ObjectMeta, Volume } from '../../lib/api/types.ts'
import { keyOf, listAll, splitKey } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import {
  afterCacheMiss,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { addClaimIndex, claimKeysOf, podsUsing } from './claim-pods.ts'

/** The desired finalizers, or undefined if they are unchanged. Pure. */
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
 * An unscheduled pod does not count, because no kubelet starts a pod with a terminating PVC. A terminated pod
 * does not protect its ephemeral PVCs, because foreground deletion would then deadlock.
 */
export function usesClaim(pod: Pod, name: string): boolean {
  const isShutDown =
    pod.metadata.deletionTimestamp !== undefined && pod.metadata.deletionGracePeriodSeconds === 0
  const isUse = (volume: Volume) =>
    claimNameOf(pod, volume) === name && (volume.ephemeral === undefined || !isShutDown)
  return isPodScheduled(pod) && (pod.spec?.volumes ?? []).some(isUse)
}

/** Removes the finalizer from terminating PVCs that no pod uses. */
export const claimProtectionController: Controller = {
  name: 'persistentvolumeclaim-protection-controller',
  start: (context) => {
    const claims = context.informer(persistentVolumeClaims)
    const pods = context.informer(podResource)
    addClaimIndex(pods)
    const queue = context.reconciler('claim-protection', {
      reconcile: (key, signal) => reconcileClaim(context, key, signal),
    })
    const enqueue = (claim: PersistentVolumeClaim) => queue.add(keyOf(claim))
    claims.onChange({ add: enqueue, update: (_, claim) => enqueue(claim) })
    const enqueueForPod = (pod: Pod) => {
      for (const key of claimKeysOf(pod)) queue.add(key)
    }
    pods.onChange({
      update: (_, pod) => {
        if (pod.metadata.deletionTimestamp !== undefined) enqueueForPod(pod)
      },
      delete: enqueueForPod,
    })
  },
}

async function reconcileClaim(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const claim = context.informer(persistentVolumeClaims).get(namespace, name)
  if (claim === undefined) return undefined
  const isUser = (pod: Pod) => usesClaim(pod, name)
  const isUsed = podsUsing(context.informer(podResource), key).some(isUser)
  if (planProtection(claim.metadata, claimProtection, isUsed) === undefined) return undefined
  // A mistake here loses data, so a live list checks for pods that the cache does not show yet.
  const isLeaving = claim.metadata.deletionTimestamp !== undefined
  const live = isLeaving
    ? await listAll(context.client.resource(podResource, namespace), { signal })
    : undefined
  const finalizers = planProtection(claim.metadata, claimProtection, live?.items.some(isUser) ?? false)
  sometimes('volumes: a live list finds a pod that uses a deleted claim', finalizers === undefined)
  // If the pod is gone before a broken watch resumes, no event reports its deletion.
  if (finalizers === undefined) return afterCacheMiss
  const next = { ...claim, metadata: { ...claim.metadata, finalizers } }
  await ignoreNotFound(context.client.resource(persistentVolumeClaims, namespace).update(next, { signal }))
  return undefined
}

/** Removes the finalizer from terminating PVs that are not bound. */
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
    const enqueue = (volume: PersistentVolume) => queue.add(keyOf(volume))
    volumes.onChange({ add: enqueue, update: (_, volume) => enqueue(volume) })
  },
}

/** Removes the finalizer from terminating VolumeAttributesClasses that no volume or claim refers to. */
export const attributesClassProtectionController: Controller = {
  name: 'volumeattributesclass-protection-controller',
  gate: 'VolumeAttributesClass',
  start: (context) => {
    const classes = context.informer(volumeAttributesClasses, { isOptional: true })
    const [volumes, claims] = [context.informer(persistentVolumes), context.informer(persistentVolumeClaims)]
    const queue = context.reconciler('attributes-class-protection', {
      reconcile: async (name, signal) => {
        const found = classes.get(undefined, name)
        if (found === undefined) return
        const isUsed = (): boolean =>
          volumes.list().some(({ spec }) => spec?.volumeAttributesClassName === name) ||
          claims
            .list()
            .some(({ spec, status }) =>
              [
                spec?.volumeAttributesClassName,
                status?.currentVolumeAttributesClassName,
                status?.modifyVolumeStatus?.targetVolumeAttributesClassName,
              ].includes(name),
            )
        if (found.metadata.deletionTimestamp !== undefined && !isUsed())
          await Promise.all([context.current(persistentVolumes), context.current(persistentVolumeClaims)])
        const finalizers = planProtection(found.metadata, attributesClassFinalizer, isUsed())
        if (finalizers === undefined) return
        const next = { ...found, metadata: { ...found.metadata, finalizers } }
        await ignoreNotFound(context.client.resource(volumeAttributesClasses).update(next, { signal }))
      },
    })
    const enqueueTerminating = (): void => {
      for (const one of classes.list())
        if (one.metadata.deletionTimestamp !== undefined) queue.add(keyOf(one))
    }
    classes.onChange({ add: (one) => queue.add(keyOf(one)), update: (_, one) => queue.add(keyOf(one)) })
    for (const users of [volumes, claims])
      users.onChange({ update: enqueueTerminating, delete: enqueueTerminating })
  },
}

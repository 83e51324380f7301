/**
 * PVC and PV protection. A finalizer keeps a PVC while a pod uses it, and a PV while it is bound. The
 * controllers also add the finalizer to objects that lack it.
 *
 * Source: Kubernetes pkg/controller/volume/{pvcprotection,pvprotection}.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { isPodScheduled } from '../../lib/api/core/pod-conditions.ts'
import { volumeClaimNameOf } from '../../lib/api/core/volume-claims.ts'
import { claimProtection, volumeProtection } from '../../lib/api/core/volume-protection.ts'
import type { Resource } from '../../lib/api/kind.ts'
import type { Persisted, PersistentVolumeClaim, Pod } from '../../lib/api/persisted.ts'
import {
  attributesClassFinalizer,
  volumeAttributesClasses,
} from '../../lib/api/storage/volume-attributes-class.ts'
import type { ObjectMeta, Volume } from '../../lib/api/types.ts'
import { type ApiObject, keyOf } from '../../lib/client/index.ts'
import type {
  ControllerDefinition,
  ReconcileContext,
  ControllerSetup,
  ObjectReconciler,
} from '../framework/controller.ts'
import { podsUsing, watchPodsByClaim } from './claim-pods.ts'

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
 * An unscheduled pod does not count, because no kubelet starts a pod with a terminating PVC. A deleted pod
 * whose grace period is 0 does not protect its ephemeral PVCs, because foreground deletion would then
 * deadlock.
 */
export function usesClaim(pod: Pod, name: string): boolean {
  const isShutDown =
    pod.metadata.deletionTimestamp !== undefined && pod.metadata.deletionGracePeriodSeconds === 0
  const isUse = (volume: Volume) =>
    volumeClaimNameOf(pod, volume) === name && (volume.ephemeral === undefined || !isShutDown)
  return isPodScheduled(pod) && (pod.spec.volumes ?? []).some(isUse)
}

/** Removes the finalizer from terminating PVCs that no pod uses. */
export const claimProtectionController: ControllerDefinition = {
  name: 'persistentvolumeclaim-protection-controller',
  start: (setup) => {
    watchPodsByClaim(setup)
    protect(setup, persistentVolumeClaims, {
      name: 'claim-protection',
      finalizer: claimProtection,
      isUsed: (context, claim) =>
        podsUsing(context, keyOf(claim), (pod) => usesClaim(pod, claim.metadata.name)).length > 0,
    })
  },
}

/** Removes the finalizer from terminating PVs that are not bound. */
export const volumeProtectionController: ControllerDefinition = {
  name: 'persistentvolume-protection-controller',
  start: (setup) =>
    protect(setup, persistentVolumes, {
      name: 'volume-protection',
      finalizer: volumeProtection,
      isUsed: (_, volume) => volume.status.phase === 'Bound',
    }),
}

/** Removes the finalizer from terminating VolumeAttributesClasses that no volume or claim refers to. */
export const attributesClassProtectionController: ControllerDefinition = {
  name: 'volumeattributesclass-protection-controller',
  gate: 'VolumeAttributesClass',
  start: (setup) => {
    setup.watch(persistentVolumes)
    setup.watch(persistentVolumeClaims)
    protect(setup, volumeAttributesClasses, {
      name: 'attributes-class-protection',
      scope: { isOptional: true },
      finalizer: attributesClassFinalizer,
      isUsed: (context, { metadata: { name } }) =>
        context.read(persistentVolumes).list(undefined, ({ spec }) => spec.volumeAttributesClassName === name)
          .length > 0 ||
        context
          .read(persistentVolumeClaims)
          .list(undefined, (claim) => attributesClassesOf(claim).includes(name)).length > 0,
    })
  },
}

function attributesClassesOf({ spec, status }: PersistentVolumeClaim): readonly (string | undefined)[] {
  return [
    spec.volumeAttributesClassName,
    status.currentVolumeAttributesClassName,
    status.modifyVolumeStatus?.targetVolumeAttributesClassName,
  ]
}

interface Protection<T> extends Pick<ObjectReconciler<T>, 'name' | 'scope'> {
  readonly finalizer: string
  readonly isUsed: (context: ReconcileContext, object: T) => boolean
}

function protect<T extends ApiObject>(
  setup: ControllerSetup,
  resource: Resource<T>,
  { finalizer, isUsed, ...reconciler }: Protection<Persisted<T>>,
): void {
  setup.reconcileEach(resource, {
    ...reconciler,
    when: ({ metadata }) => planProtection(metadata, finalizer, false) !== undefined,
    reconcile: async (context, object) => {
      const { metadata } = object
      const isKept = metadata.deletionTimestamp !== undefined && isUsed(context, object)
      const finalizers = planProtection(metadata, finalizer, isKept)
      if (finalizers) await context.setFields(resource, object, { metadata: { finalizers } })
    },
  })
}

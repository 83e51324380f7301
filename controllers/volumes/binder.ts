/**
 * The PersistentVolume controller binds PVCs to PVs, provisions volumes and reclaims released ones. PVCs and
 * PVs have separate queues. Provisioning runs in a third, so slow drivers do not delay binding.
 *
 * Source: Kubernetes pkg/controller/volume/persistentvolume.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { isPodActive, isPodScheduled } from '../../lib/api/core/pod-conditions.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { claimClassOf, volumeClassOf, unboundVolume } from '../../lib/api/core/volume-binding.ts'
import { isConflict } from '../../lib/api/meta/status.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import { defaultStorageClassOf, storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { PersistentVolume, PersistentVolumeClaim, Pod } from '../../lib/api/persisted.ts'
import { keyOf, objectKey } from '../../lib/client/index.ts'
import { messageOf, unreachable } from '../../lib/platform/assert.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { podsUsing, watchPodsByClaim } from './claim-pods.ts'
import { publishCapacities } from './capacity.ts'
import { bindVolume, setClaimStatus, setVolumePhase, statusWithoutVolume } from './binding.ts'
import { type ClaimPlan, type ClaimEventText, planClaim } from './claim-plan.ts'
import { watchDrivers } from './drivers.ts'
import { provision, removeStorage, storageFinalizer } from './provisioning.ts'
import { planVolume } from './volume-plan.ts'

const component = 'persistentvolume-controller'
/** A pending PVC is resynced this often to repeat its event, because events expire. */
const resyncMs = 60_000
/** If a pod is still unscheduled after this long, its pending PVCs report that they wait for it. */
const consumerWaitMs = 15_000
const provisionWorkers = 10

/** An index of the PVs that have no `claimRef`, by storage class. */
const freeIndex = 'free-in-class'
const claimIndex = 'claim'

export const persistentVolumeBinder: ControllerDefinition = {
  name: 'persistentvolume-binder-controller',
  callsOutside: true,
  start: (setup) => {
    const volumes = setup.watch(persistentVolumes)
    volumes.addIndex(freeIndex, (volume) => (volume.spec.claimRef ? [] : [volumeClassOf(volume)]))
    volumes.addIndex(claimIndex, ({ spec }) =>
      spec.claimRef ? [objectKey(spec.claimRef.namespace, spec.claimRef.name ?? '')] : [],
    )
    setup.watch(storageClasses)
    setup.watch(nodes)
    watchPodsByClaim(setup)
    watchDrivers(setup)
    setup.reconcileEach(persistentVolumeClaims, { name: 'volume-claims', reconcile: reconcileClaim })
    setup.reconcileEach(persistentVolumes, { name: 'volumes', reconcile: reconcileVolume })
    setup.reconcileEach(persistentVolumeClaims, {
      name: 'volume-provisioning',
      when: ({ metadata, spec }) => !spec.volumeName && metadata.deletionTimestamp === undefined,
      workers: provisionWorkers,
      reconcile: async (context, claim) => {
        if (planFor(context, claim, []).type !== 'provision') return
        await provision(context, claim)
        return { requeueAfterMs: resyncMs }
      },
    })
    publishCapacities(setup)
  },
}

function planFor(
  context: ReconcileContext,
  claim: PersistentVolumeClaim,
  waitingPods: readonly Pod[],
): ClaimPlan {
  const volumes = context.read(persistentVolumes)
  const classes = context.read(storageClasses)
  const className = claimClassOf(claim)
  const volumeName = claim.spec.volumeName
  return planClaim({
    claim,
    candidates: volumeName
      ? []
      : [...volumes.byIndex(claimIndex, keyOf(claim)), ...volumes.byIndex(freeIndex, className)],
    named: volumeName ? volumes.get(undefined, volumeName) : undefined,
    storageClass: volumeName ? undefined : classes.get(undefined, className),
    defaultClass: volumeName ? undefined : defaultStorageClassOf(classes.list())?.metadata.name,
    waitingPods: waitingPods.map(({ metadata }) => metadata.name),
  })
}

async function reconcileClaim(
  context: ReconcileContext,
  claim: PersistentVolumeClaim,
): Promise<ReconcileResult | void> {
  const isUnscheduled = (pod: Pod): boolean => isPodActive(pod) && !isPodScheduled(pod)
  const unscheduled = claim.spec.volumeName ? [] : podsUsing(context, keyOf(claim), isUnscheduled)
  const leftMs = ({ metadata }: Pod): number =>
    (parseApiTime(metadata.creationTimestamp) ?? 0) + consumerWaitMs - context.nowMs()
  const plan = planFor(
    context,
    claim,
    unscheduled.filter((pod) => leftMs(pod) <= 0),
  )
  switch (plan.type) {
    case 'bind':
      return bindVolume(context, { claim, volume: plan.volume })
    case 'take-class': {
      const next = { ...claim, spec: { ...claim.spec, storageClassName: plan.name } }
      await context.update(persistentVolumeClaims, next)
      return undefined
    }
    case 'provision':
      await setClaimStatus(context, claim, statusWithoutVolume(claim, 'Pending'))
      return undefined
    case 'pend':
      await setClaimStatus(context, claim, statusWithoutVolume(claim, 'Pending'))
      report(context, claim, plan.event)
      return { requeueAfterMs: Math.min(resyncMs, ...unscheduled.map(leftMs).filter((ms) => ms > 0)) }
    case 'lose':
      await setClaimStatus(context, claim, statusWithoutVolume(claim, 'Lost'))
      return claim.status.phase === 'Lost' ? undefined : report(context, claim, plan.event)
    default:
      return unreachable(plan)
  }
}

function report(
  context: ReconcileContext,
  claim: PersistentVolumeClaim,
  event: ClaimEventText | undefined,
): void {
  if (event) context.recorder(component).event(claim, event.type, event.reason, event.message)
}

async function reconcileVolume(context: ReconcileContext, volume: PersistentVolume): Promise<void> {
  const { namespace, name = '', uid } = volume.spec.claimRef ?? {}
  const named = uid ? context.read(persistentVolumeClaims).get(namespace, name) : undefined
  const claim = named?.metadata.uid === uid ? named : undefined
  const plan = planVolume({ volume, claim })
  switch (plan.type) {
    case 'phase':
      await setVolumePhase(context, volume, { phase: plan.phase })
      return
    case 'sync-claim':
      return
    case 'mismatch':
      return claim && reportMismatch(context, volume, claim)
    case 'unbind': {
      const free = await context.update(persistentVolumes, unboundVolume(volume))
      await setVolumePhase(context, free, { phase: 'Available' })
      return
    }
    case 'reclaim':
      return reclaim(context, volume)
    case 'keep-storage':
      await context.removeFinalizer(persistentVolumes, volume, storageFinalizer)
      return
    default:
      return unreachable(plan)
  }
}

function reportMismatch(
  context: ReconcileContext,
  volume: PersistentVolume,
  claim: PersistentVolumeClaim,
): void {
  const recorder = context.recorder(component)
  const text = (one: string, other: string) =>
    `Cannot bind PersistentVolume ${one}to requested PersistentVolumeClaim ${other}due to incompatible volumeMode.`
  recorder.event(volume, 'Warning', 'VolumeMismatch', text('', `"${claim.metadata.name}" `))
  recorder.event(claim, 'Warning', 'VolumeMismatch', text(`"${volume.metadata.name}" `, ''))
}

/** Applies the reclaim policy of a released PV. After a failed attempt, the phase stays Failed. */
async function reclaim(context: ReconcileContext, volume: PersistentVolume): Promise<void> {
  // The new phase queues the PV again.
  if (volume.status.phase !== 'Released' && volume.status.phase !== 'Failed') {
    await setVolumePhase(context, volume, { phase: 'Released' })
    return
  }
  const fail = async (reason: string, message: string): Promise<void> => {
    await setVolumePhase(context, volume, { phase: 'Failed', message })
    context.recorder(component).event(volume, 'Warning', reason, message)
  }
  const policy = volume.spec.persistentVolumeReclaimPolicy
  if (policy === 'Recycle') return fail('VolumeFailedRecycle', 'No recycler plugin found for the volume!')
  if (policy !== 'Delete') return
  try {
    const problem = await removeStorage(context, volume)
    if (problem !== undefined) await fail('VolumeFailedDelete', `the volume is kept: ${problem}`)
  } catch (error) {
    context.signal.throwIfAborted()
    if (!isConflict(error)) await fail('VolumeFailedDelete', messageOf(error))
    throw error
  }
}

/**
 * The PersistentVolume controller binds PVCs to PVs, provisions volumes and reclaims released ones. PVCs and
 * PVs have separate queues, which enqueue each other to complete a partial binding. Driver calls run in a
 * third queue, so slow drivers do not delay binding.
 *
 * Source: Kubernetes pkg/controller/volume/persistentvolume.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { isPodActive, isPodScheduled } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { claimClassOf, volumeClassOf, unboundVolume } from '../../lib/api/core/volume-binding.ts'
import { isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import { defaultStorageClassOf, storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../lib/api/persisted.ts'
import { keyOf, objectKey, splitKey, type WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { messageOf, unreachable } from '../../lib/platform/assert.ts'
import {
  afterCacheMiss,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { addClaimIndex, claimKeysOf, podsUsing } from './claim-pods.ts'
import { publishCapacities } from './capacity.ts'
import { bind, setClaimStatus, setVolumePhase, statusWithoutVolume } from './binding.ts'
import { type ClaimPlan, planClaim } from './claim-plan.ts'
import { watchDrivers } from './drivers.ts'
import { provision, removeStorage } from './provisioning.ts'
import { planVolume } from './volume-plan.ts'

const component = 'persistentvolume-controller'
/** A pending PVC is resynced this often to repeat its event, because events expire. */
const resyncMs = 60_000
/** If a pod is still unscheduled after this long, its pending PVCs report that they wait for it. */
const consumerWaitMs = 15_000
const provisionWorkers = 10

const classIndex = 'storage-class'
const claimIndex = 'claim'
const phaseIndex = 'phase'

interface Queues {
  readonly claims: WorkQueue
  readonly volumes: WorkQueue
  readonly provisioning: WorkQueue
}

export const persistentVolumeBinder: Controller = {
  name: 'persistentvolume-binder-controller',
  callsOutside: true,
  start: (context) => {
    const claims = context.informer(persistentVolumeClaims)
    const volumes = context.informer(persistentVolumes)
    const classes = context.informer(storageClasses)
    const pods = context.informer(podResource)
    context.informer(nodes)
    claims.addIndex(classIndex, (claim) => [claimClassOf(claim)])
    claims.addIndex(phaseIndex, ({ status }) => [status?.phase ?? ''])
    volumes.addIndex(classIndex, (volume) => [volumeClassOf(volume)])
    volumes.addIndex(claimIndex, (volume) => [reservedKey(volume)])
    volumes.addIndex(phaseIndex, ({ status }) => [status?.phase ?? ''])
    addClaimIndex(pods)
    const queues: Queues = {
      claims: context.reconciler('volume-claims', {
        reconcile: (key, signal) => reconcileClaim(context, queues, key, signal),
      }),
      volumes: context.reconciler('volumes', {
        reconcile: (key, signal) => reconcileVolume(context, queues, key, signal),
      }),
      provisioning: context.reconciler('volume-provisioning', {
        reconcile: (key, signal) => provision(context, key, signal),
        workers: provisionWorkers,
      }),
    }
    // A PV that is reserved for a PVC must be unbound if that PVC is bound to another.
    const enqueueReserved = (claim: PersistentVolumeClaim) => {
      for (const volume of volumes.byIndex(claimIndex, keyOf(claim))) queues.volumes.add(keyOf(volume))
    }
    const enqueueClaim = (claim: PersistentVolumeClaim) => {
      queues.claims.add(keyOf(claim))
      if (claim.spec?.volumeName) queues.volumes.add(claim.spec.volumeName)
      enqueueReserved(claim)
    }
    claims.onChange({
      add: enqueueClaim,
      update: (_, claim) => enqueueClaim(claim),
      delete: enqueueReserved,
    })
    const enqueueVolume = (volume: PersistentVolume) => {
      queues.volumes.add(keyOf(volume))
      for (const key of waitingFor(context, volume)) queues.claims.add(key)
    }
    volumes.onChange({
      add: enqueueVolume,
      update: (_, volume) => enqueueVolume(volume),
      delete: enqueueVolume,
    })
    pods.onChange({
      add: (pod) => claimKeysOf(pod).forEach((key) => queues.claims.addAfter(key, consumerWaitMs)),
    })
    const enqueueForClass = (name: string) => {
      for (const claim of [...claims.byIndex(classIndex, name), ...claims.byIndex(classIndex, '')])
        if (claim.status?.phase !== 'Bound') queues.claims.add(keyOf(claim))
    }
    classes.onChange({
      add: ({ metadata }) => enqueueForClass(metadata.name),
      update: (_, { metadata }) => enqueueForClass(metadata.name),
    })
    watchDrivers(context, () => {
      for (const volume of volumes.byIndex(phaseIndex, 'Released')) queues.volumes.add(keyOf(volume))
      for (const claim of claims.byIndex(phaseIndex, 'Pending')) queues.claims.add(keyOf(claim))
    })
    publishCapacities(context)
  },
}

function reservedKey({ spec }: PersistentVolume): string {
  return objectKey(spec?.claimRef?.namespace, spec?.claimRef?.name ?? '')
}

/** The PVCs that a change to this PV can affect: its own, or all unbound ones of its class. */
function waitingFor(context: ControllerContext, volume: PersistentVolume): readonly string[] {
  if (volume.spec?.claimRef !== undefined) return [reservedKey(volume)]
  return context
    .informer(persistentVolumeClaims)
    .byIndex(classIndex, volumeClassOf(volume))
    .filter(({ status }) => status?.phase !== 'Bound')
    .map(keyOf)
}

async function reconcileClaim(
  context: ControllerContext,
  queues: Queues,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const claim = context.informer(persistentVolumeClaims).get(namespace, name)
  if (claim === undefined) return undefined
  const volumes = context.informer(persistentVolumes)
  const className = claimClassOf(claim)
  const plan = planClaim({
    claim,
    candidates: [...volumes.byIndex(claimIndex, key), ...volumes.byIndex(classIndex, className)],
    named: volumes.get(undefined, claim.spec?.volumeName ?? ''),
    storageClass: context.informer(storageClasses).get(undefined, className),
    defaultClass: defaultStorageClassOf(context.informer(storageClasses).list())?.metadata.name,
    waitingPods: podsUsing(context.informer(podResource), key)
      .filter((pod) => isPodActive(pod) && !isPodScheduled(pod))
      .map(({ metadata }) => metadata.name),
  })
  return await execute(context, queues, { claim, plan }, signal)
}

async function execute(
  context: ControllerContext,
  queues: Queues,
  { claim, plan }: { readonly claim: PersistentVolumeClaim; readonly plan: ClaimPlan },
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const recorder = context.recorder(component)
  switch (plan.type) {
    case 'bind':
      await bind(context, { claim, volume: plan.volume }, signal)
      return undefined
    case 'take-class': {
      const spec = { ...claim.spec, storageClassName: plan.name }
      const claims = context.client.resource(persistentVolumeClaims, claim.metadata.namespace)
      await claims.update({ ...claim, spec }, { signal })
      return undefined
    }
    case 'provision':
      await setClaimStatus(context, claim, statusWithoutVolume(claim, 'Pending'), signal)
      queues.provisioning.add(keyOf(claim))
      return { requeueAfterMs: resyncMs }
    case 'pend':
      if (plan.event) recorder.event(claim, plan.event.type, plan.event.reason, plan.event.message)
      await setClaimStatus(context, claim, statusWithoutVolume(claim, 'Pending'), signal)
      return { requeueAfterMs: resyncMs }
    case 'lose':
      if (claim.status?.phase !== 'Lost')
        recorder.event(claim, plan.event.type, plan.event.reason, plan.event.message)
      await setClaimStatus(context, claim, statusWithoutVolume(claim, 'Lost'), signal)
      return undefined
    default:
      return unreachable(plan)
  }
}

async function reconcileVolume(
  context: ControllerContext,
  queues: Queues,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const volume = context.informer(persistentVolumes).get(undefined, key)
  if (volume === undefined) return undefined
  const claim = await claimOf(context, volume, signal)
  const plan = planVolume({ volume, claim })
  const cached =
    claim && context.informer(persistentVolumeClaims).get(claim.metadata.namespace, claim.metadata.name)
  const result = cached?.metadata.uid === claim?.metadata.uid ? undefined : afterCacheMiss
  switch (plan.type) {
    case 'phase':
      await setVolumePhase(context, volume, { phase: plan.phase }, signal)
      return result
    case 'sync-claim':
      queues.claims.add(reservedKey(volume))
      return result
    case 'mismatch':
      if (claim) reportMismatch(context, volume, claim)
      return result
    case 'unbind': {
      const volumes = context.client.resource(persistentVolumes)
      const free = await volumes.update(unboundVolume(volume), { signal })
      await setVolumePhase(context, free, { phase: 'Available' }, signal)
      return undefined
    }
    case 'reclaim':
      return await reclaim(context, volume, signal)
    default:
      return unreachable(plan)
  }
}

function reportMismatch(
  context: ControllerContext,
  volume: PersistentVolume,
  claim: PersistentVolumeClaim,
): void {
  const recorder = context.recorder(component)
  const text = (one: string, other: string) =>
    `Cannot bind PersistentVolume ${one}to requested PersistentVolumeClaim ${other}due to incompatible volumeMode.`
  recorder.event(volume, 'Warning', 'VolumeMismatch', text('', `"${claim.metadata.name}" `))
  recorder.event(claim, 'Warning', 'VolumeMismatch', text(`"${volume.metadata.name}" `, ''))
}

/** The PVC that the PV is bound to. Undefined only if a live read confirms its deletion. */
async function claimOf(
  context: ControllerContext,
  { spec }: PersistentVolume,
  signal: AbortSignal,
): Promise<PersistentVolumeClaim | undefined> {
  const { namespace, name = '', uid = '' } = spec?.claimRef ?? {}
  if (uid === '') return undefined
  const cached = context.informer(persistentVolumeClaims).get(namespace, name)
  if (cached?.metadata.uid === uid) return cached
  try {
    const live = await context.client.resource(persistentVolumeClaims, namespace).get(name, { signal })
    sometimes('volumes: a live read finds a claim that the cache lacks', live.metadata.uid === uid)
    return live.metadata.uid === uid ? live : undefined
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
}

/** Applies the reclaim policy of a released PV. After a failed attempt, the phase stays Failed. */
async function reclaim(
  context: ControllerContext,
  volume: PersistentVolume,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const isReleased = volume.status?.phase === 'Released' || volume.status?.phase === 'Failed'
  const released = isReleased ? volume : await setVolumePhase(context, volume, { phase: 'Released' }, signal)
  const fail = async (reason: string, message: string) => {
    context.recorder(component).event(volume, 'Warning', reason, message)
    await setVolumePhase(context, released, { phase: 'Failed', message }, signal)
  }
  const policy = volume.spec?.persistentVolumeReclaimPolicy
  if (policy === 'Recycle') {
    await fail('VolumeFailedRecycle', 'No recycler plugin found for the volume!')
    return undefined
  }
  if (policy !== 'Delete') return undefined
  try {
    const problem = await removeStorage(context, released, signal)
    if (problem !== undefined) await fail('VolumeFailedDelete', `the volume is kept: ${problem}`)
    return undefined
  } catch (error) {
    signal.throwIfAborted()
    if (!isConflict(error)) await fail('VolumeFailedDelete', messageOf(error))
    throw error
  }
}

/** Evicts the pods whose devices have a NoExecute taint that their claim does not tolerate (KEP-5055). */
import { isPodScheduled, isPodTerminal, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import type { Pod, ResourceClaim, ResourceSlice } from '../../lib/api/persisted.ts'
import { claimNamesOf } from '../../lib/api/resource/pod-claims.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import type { DeviceRequestAllocationResult, DeviceTaint } from '../../lib/api/types.ts'
import { type Informer, keyOf, objectKey, splitKey } from '../../lib/client/index.ts'
import type { Controller, ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { evictionMs, evictPod } from '../taint-eviction.ts'

const optional = { isOptional: true }
const poolIndex = 'pool'

export const deviceTaintEvictionController: Controller = {
  name: 'device-taint-eviction-controller',
  gate: 'DRADeviceTaints',
  start: (context) => {
    const [claims, slices] = [
      context.informer(resourceClaims, optional),
      context.informer(resourceSlices, optional),
    ]
    slices.addIndex(poolIndex, ({ spec }) => [`${spec.driver}/${spec.pool.name}`])
    claims.addIndex(poolIndex, (claim) => resultsOf(claim).map(({ driver, pool }) => `${driver}/${pool}`))
    const queue = context.reconciler('device-taint-eviction', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    const enqueueClaim = ({ metadata, status }: ResourceClaim): void => {
      for (const { name } of status?.reservedFor ?? []) queue.add(objectKey(metadata.namespace, name))
    }
    const enqueueSlice = ({ spec }: ResourceSlice): void =>
      claims.byIndex(poolIndex, `${spec.driver}/${spec.pool.name}`).forEach(enqueueClaim)
    const enqueuePod = (pod: Pod): void => {
      if (pod.spec?.resourceClaims) queue.add(keyOf(pod))
    }
    claims.onChange({ add: enqueueClaim, update: (_, claim) => enqueueClaim(claim) })
    slices.onChange({ add: enqueueSlice, update: (_, slice) => enqueueSlice(slice) })
    context.informer(podResource).onChange({ add: enqueuePod, update: (_, pod) => enqueuePod(pod) })
  },
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const pod = context.informer(podResource).get(namespace, name)
  if (!pod || !isPodScheduled(pod) || isPodTerminal(pod) || isPodTerminating(pod)) return undefined
  const nowMs = context.nowMs()
  const times = claimNamesOf(pod)
    .flatMap((claimName) => context.informer(resourceClaims, optional).get(namespace, claimName) ?? [])
    .filter(({ status }) => status?.reservedFor?.some(({ uid }) => uid === pod.metadata.uid))
    .flatMap(resultsOf)
    .flatMap(
      (result) =>
        evictionMs(
          pod,
          taintsOf(context.informer(resourceSlices, optional), result),
          nowMs,
          result.tolerations ?? [],
        ) ?? [],
    )
  if (times.length === 0) return undefined
  if (Math.min(...times) > nowMs) return { requeueAfterMs: Math.min(...times) - nowMs }
  await evictPod(
    context,
    pod,
    {
      manager: 'DeviceTaintManager',
      component: 'device-taint-eviction-controller',
      label: 'Device Taint manager',
    },
    signal,
  )
  return undefined
}

function resultsOf({ status }: ResourceClaim): readonly DeviceRequestAllocationResult[] {
  return status?.allocation?.devices?.results ?? []
}

/** According to the newest generation of the device's pool. */
function taintsOf(
  slices: Informer<ResourceSlice>,
  { driver, pool, device }: DeviceRequestAllocationResult,
): readonly DeviceTaint[] {
  const all = slices.byIndex(poolIndex, `${driver}/${pool}`)
  const generation = Math.max(...all.map(({ spec }) => spec.pool.generation))
  return all
    .flatMap(({ spec }) => (spec.pool.generation === generation ? (spec.devices ?? []) : []))
    .flatMap(({ name, taints = [] }) => (name === device ? taints : []))
}

/** Evicts the pods whose devices have a NoExecute taint that their claim does not tolerate (KEP-5055). */
import { isPodScheduled, isPodTerminal, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import type { Pod, ResourceClaim, ResourceSlice } from '../../lib/api/persisted.ts'
import { resourceClaimNamesOf } from '../../lib/api/resource/pod-claims.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import type { DeviceRequestAllocationResult, DeviceTaint } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import type { CacheView } from '../framework/reads.ts'
import { evictionMs, evictPod } from '../taint-eviction.ts'

const component = 'device-taint-eviction-controller'
const optional = { isOptional: true }
const poolIndex = 'pool'

export const deviceTaintEvictionController: ControllerDefinition = {
  name: component,
  gate: 'DRADeviceTaints',
  start: (setup) => {
    setup.watch(resourceClaims, optional)
    setup
      .watch(resourceSlices, optional)
      .addIndex(poolIndex, ({ spec }) => [`${spec.driver}/${spec.pool.name}`])
    setup.reconcileEach(podResource, {
      name: 'device-taint-eviction',
      when: (pod) =>
        pod.spec.resourceClaims !== undefined &&
        isPodScheduled(pod) &&
        !isPodTerminal(pod) &&
        !isPodTerminating(pod),
      reconcile,
    })
  },
}

async function reconcile(context: ReconcileContext, pod: Pod): Promise<ReconcileResult | void> {
  const nowMs = context.nowMs()
  const slices = context.read(resourceSlices, optional)
  const times = resourceClaimNamesOf(pod)
    .map((name) => context.read(resourceClaims, optional).get(pod.metadata.namespace, name))
    .filter(isDefined)
    .filter(({ status }) => status.reservedFor?.some(({ uid }) => uid === pod.metadata.uid))
    .flatMap(resultsOf)
    .map((result) => evictionMs(pod, taintsOf(slices, result), nowMs, result.tolerations ?? []))
    .filter(isDefined)
  if (times.length === 0) return
  if (Math.min(...times) > nowMs) return { requeueAfterMs: Math.min(...times) - nowMs }

  const names = { manager: 'DeviceTaintManager', component, label: 'Device Taint manager' }
  await evictPod(context, pod, names)
}

function resultsOf({ status }: ResourceClaim): readonly DeviceRequestAllocationResult[] {
  return status.allocation?.devices?.results ?? []
}

/** The taints of an allocated device, according to the newest generation of its pool. */
function taintsOf(
  slices: CacheView<ResourceSlice>,
  { driver, pool, device }: DeviceRequestAllocationResult,
): readonly DeviceTaint[] {
  const all = slices.byIndex(poolIndex, `${driver}/${pool}`)
  const generation = Math.max(...all.map(({ spec }) => spec.pool.generation))
  return all
    .filter(({ spec }) => spec.pool.generation === generation)
    .flatMap(({ spec }) => spec.devices ?? [])
    .filter(({ name }) => name === device)
    .flatMap(({ taints = [] }) => taints)
}

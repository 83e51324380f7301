/**
 * Invariants of dynamic resource allocation. Each `rule` says what is guaranteed. The workload's devices are
 * all exclusive, so none may be allocated twice.
 */
import { pods } from '../../../lib/api/core/pod.ts'
import { isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import { resourceClaimNamesOf } from '../../../lib/api/resource/pod-claims.ts'
import { resourceClaims } from '../../../lib/api/resource/resource-claim.ts'
import { resourceSlices } from '../../../lib/api/resource/resource-slice.ts'
import type { ResourceV1ResourceClaim as Claim } from '../../../lib/api/types.ts'
import {
  firstProblem,
  type ControllerInvariant,
  isLive,
  onDelete,
  onUpdate,
  type SafetyRule,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'

const devicesOf = ({ status }: Claim): string[] =>
  (status?.allocation?.devices?.results ?? []).map(({ device }) => device)
const consumersOf = ({ status }: Claim) => status?.reservedFor ?? []

/** Whether a device of the pod has binding conditions, which the scheduler awaits in PreBind (KEP-5007). */
export function waitsForDevices(pod: Pod, view: ComponentView): boolean {
  return resourceClaimNamesOf(pod)
    .flatMap((name) => view.states(resourceClaims, pod.metadata.namespace, name))
    .some((claim) =>
      claim?.status.allocation?.devices?.results?.some(({ bindingConditions }) => bindingConditions),
    )
}

/** The scheduler allocates a device only once, and binds a pod only after its claims are reserved. */
export const allocationRules: readonly SafetyRule[] = [
  onUpdate(resourceClaims, (before, after, { objects }) => {
    const held = objects.list(resourceClaims).flatMap(devicesOf)
    const twice = devicesOf(after).find(
      (device) => !devicesOf(before).includes(device) && held.indexOf(device) !== held.lastIndexOf(device),
    )
    return problemIf(twice, `was allocated ${twice}, which is already allocated`)
  }),
  onUpdate(pods, (before, after, view) => {
    if (before.spec.nodeName === after.spec.nodeName) return undefined
    const { namespace, uid } = after.metadata
    const unreserved = resourceClaimNamesOf(after).find(
      (name) =>
        !view
          .states(resourceClaims, namespace, name)
          .some((claim) => claim && consumersOf(claim).some((one) => one.uid === uid)),
    )
    return problemIf(unreserved, `was bound without a reservation of the claim ${unreserved}`)
  }),
]

export const resourceClaimInvariant: ControllerInvariant = {
  rule: 'A ResourceClaim stays reserved and allocated exactly as long as a pod uses it.',
  safety: [
    onUpdate(resourceClaims, (before, after, { objects }) => {
      const user = objects
        .list(pods, after.metadata.namespace)
        .find(
          (pod) =>
            pod.spec.nodeName &&
            !isPodTerminal(pod) &&
            isLive(pod) &&
            consumersOf(before).some(({ uid }) => uid === pod.metadata.uid) &&
            !(consumersOf(after).some(({ uid }) => uid === pod.metadata.uid) && after.status.allocation),
        )
      return problemIf(user, `was taken from the running pod ${user?.metadata.name}`)
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(resourceClaims), (claim) => {
      const uids = new Set(objects.list(pods).map(({ metadata }) => metadata.uid))
      return (
        unless(
          consumersOf(claim).every(({ uid }) => uids.has(uid)),
          'is reserved for a deleted pod',
        ) ??
        problemIf(claim.status.allocation && consumersOf(claim).length === 0, 'holds devices for no pod') ??
        unless(isLive(claim) || consumersOf(claim).length > 0, 'is terminating, although no pod uses it')
      )
    }),
}

export const deviceTaintInvariant: ControllerInvariant = {
  rule: 'A pod is evicted for a device only if that device has a taint that it does not tolerate.',
  safety: [
    onDelete(pods, (pod, view) => {
      const tainted = view
        .all(resourceSlices)
        .flatMap(({ spec }) => spec.devices ?? [])
        .filter(({ taints }) => taints?.some(({ effect }) => effect === 'NoExecute'))
        .map(({ name }) => name)
      const used = view
        .all(resourceClaims, pod.metadata.namespace)
        .filter(({ metadata }) => resourceClaimNamesOf(pod).includes(metadata.name))
        .flatMap(devicesOf)
      return unless(
        used.some((device) => tainted.includes(device)),
        'was evicted, although none of its devices is tainted',
      )
    }),
  ],
}

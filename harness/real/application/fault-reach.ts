/** Which pods an injected fault has touched. Pure. */
import { type ParsedFault, parseFault, targetsIn } from '../../../lib/faults/active/active-fault.ts'
import {
  type FaultTarget,
  isOnNode,
  type ProcessLayout,
  parseTarget,
} from '../../../lib/faults/active/fault-target.ts'
import { type Groups, sidesOf } from '../../../lib/faults/active/partition.ts'
import { type Injection, isAppliedBy, targetRoles } from '../../../lib/faults/fault.ts'
import { applicationRoleOf } from '../../../lib/faults/application-roles.ts'
import { FaultRefused } from '../../../lib/faults/refusal.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'

export interface PlacedPod {
  /** The pod as a target in a schedule, such as `pod/db-0`. */
  readonly name: string
  readonly node: string
  /** Its claims as targets in a schedule, such as `pvc/default/data-db-0`. */
  readonly claims: readonly string[]
}

/** The names of those `pods` that the fault has hit. A fault of only a kubelet leaves its pods running. */
export function podsTouchedBy(
  injection: Injection,
  pods: readonly PlacedPod[],
  layout: ProcessLayout,
): readonly string[] {
  if (isAppliedBy('application', injection.fault)) return injection.targets
  const { fault: scheduled, targets } = injection
  // The test has resolved the role to other pods of the application, so the target was separated from those.
  if (scheduled.kind === 'split' && scheduled.from.some(applicationRoleOf))
    return [
      ...new Set(
        pods.filter((pod) => targets.some((name) => covers(parseTarget(name), pod))).map(({ name }) => name),
      ),
    ]
  const touched = parsedFaultsOf(injection, layout).flatMap((fault) =>
    fault.kind === 'partition'
      ? separatedPods(fault.groups, pods, layout)
      : pods.filter((pod) => targetsIn(fault).some((target) => covers(target, pod))),
  )
  return [...new Set(touched.map(({ name }) => name))]
}

/** Whether the fault targeted the control plane itself, and not a machine that also has a node. */
export function hitsControlPlane(injection: Injection, layout: ProcessLayout): boolean {
  return parsedFaultsOf(injection, layout)
    .flatMap(targetsIn)
    .some(({ kind, name }) => kind === 'api' || (kind === 'process' && !isOnNode(name)))
}

/** An injection does not say whom the roles in the groups of a split stood for, so they are left out. */
function parsedFaultsOf({ fault, targets }: Injection, layout: ProcessLayout): readonly ParsedFault[] {
  const named = (group: readonly string[]) =>
    group.filter((name) => !targetRoles.includes(name) && !applicationRoleOf(name))
  const resolved =
    fault.kind === 'split' ? { ...fault, with: named(fault.with), from: named(fault.from) } : fault
  return targets
    .map((target) => {
      try {
        return parseFault(layout, { ...resolved, target })
      } catch (error) {
        if (error instanceof FaultRefused) return undefined
        throw error
      }
    })
    .filter(isDefined)
}

/**
 * A partition does not cut off the clients. It therefore touches a pod only if the other side has another of
 * the `pods`, or a pod or `api` that the partition names.
 */
function separatedPods(
  groups: Groups,
  pods: readonly PlacedPod[],
  layout: ProcessLayout,
): readonly PlacedPod[] {
  const sides = sidesOf(layout, groups)
  const sideOf = ({ name, node }: PlacedPod): number | undefined =>
    sides.pods[parseTarget(name).name] ?? sides.processes[node] ?? sides.otherPods
  const isPeer = ({ kind }: FaultTarget): boolean => kind === 'pod' || kind === 'api'
  const occupied = [
    ...pods.map(sideOf),
    ...groups.map((group, side) => (group.some(isPeer) ? side : undefined)).filter(isDefined),
  ]
  return pods.filter((pod) => {
    const own = sideOf(pod)
    return own !== undefined && occupied.some((side) => side !== undefined && side !== own)
  })
}

function covers(target: FaultTarget, { name, node, claims }: PlacedPod): boolean {
  return 'node' in target ? target.node === node : [parseTarget(name).name, ...claims].includes(target.name)
}

/**
 * Every single failure that a default cluster must survive. Each leaves a quorum, and one connected replica
 * of each component. The simulation and the tests of real processes each run the rows that they can apply.
 */
import type { FaultEffect, ProcessOrRole, UntimedFault } from './fault.ts'

/** The faults that together make one failure. */
export type CombinedFailure = readonly UntimedFault[]

const members = ['leader', 'follower', 'other-follower']
const apiservers = ['a1', 'a2']
const leaders = ['controller-manager', 'scheduler']
const clients = [...leaders, 'standby-controller-manager', 'standby-scheduler', 'n1']
const components = [...members, ...apiservers, ...clients, 'p1', 'f1']
/** The supervisor runs the load balancer, so it is a client of the apiservers too. */
const supervisors = ['supervisor', 'watchdog']
const processes = [...components, ...supervisors]

const stops: readonly FaultEffect[] = [{ kind: 'kill' }, { kind: 'pause' }]
const isolations = (['both', 'inbound', 'outbound'] as const).map(
  (direction): FaultEffect => ({ kind: 'isolate', direction }),
)

export const singleFailures: readonly CombinedFailure[] = [
  ...each(components, [...stops, ...isolations]),
  ...each(supervisors, stops),
  ...each(members, [{ kind: 'hung-disk' }, { kind: 'full-disk' }, { kind: 'disk-error' }]),
  ...each(processes.slice(members.length), [{ kind: 'full-disk' }]),
  ...each(processes, [{ kind: 'hung-writes' }, { kind: 'no-descriptors' }]),
  ...linkFailures('leader', ['follower']),
  ...linkFailures('follower', ['other-follower']),
  ...apiservers.flatMap((apiserver) => [
    ...[...members, ...clients, 'supervisor'].flatMap((peer) => linkFailures(apiserver, [peer])),
    ...linkFailures(apiserver, ['m1', 'm2', 'm3']),
    // A machine with all three leaders.
    each(['leader', apiserver, ...leaders], [{ kind: 'pause' }]).flat(),
  ]),
]

function each(
  targets: readonly ProcessOrRole[],
  effects: readonly FaultEffect[],
): readonly CombinedFailure[] {
  return targets.flatMap((target) => effects.map((effect) => [{ ...effect, target }]))
}

/** Returns three partitions between `one` and `others`: outbound, inbound and bidirectional. */
function linkFailures(one: ProcessOrRole, others: readonly ProcessOrRole[]): readonly CombinedFailure[] {
  const out: CombinedFailure = others.map((to) => ({ kind: 'cut', target: one, to }))
  const back: CombinedFailure = others.map((target) => ({ kind: 'cut', target, to: one }))
  return [out, back, [...out, ...back]]
}

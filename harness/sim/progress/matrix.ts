/** Every single failure that leaves a quorum and one connected replica of each component. */
import type { FaultEffect, ProcessOrRole } from '../../../faults/fault.ts'
import { planeNames } from '../scenario.ts'

/** The faults that together make one failure. */
export type Failure = readonly (FaultEffect & { readonly target: ProcessOrRole })[]

const members = ['leader', 'follower']
const { apiservers } = planeNames
/** These start first, so they hold the Leases. */
export const firstLeaders = ['c1', 's1']
const clients = [...firstLeaders, 'c2', 's2', 'n1']

const processFaults: readonly FaultEffect[] = [
  { kind: 'kill' },
  { kind: 'pause' },
  ...(['both', 'inbound', 'outbound'] as const).map((direction) => ({ kind: 'isolate', direction }) as const),
]
const diskFaults: readonly FaultEffect[] = [
  { kind: 'hung-disk' },
  { kind: 'full-disk' },
  { kind: 'disk-error' },
]

function each(targets: readonly ProcessOrRole[], effects: readonly FaultEffect[]): readonly Failure[] {
  return targets.flatMap((target) => effects.map((effect) => [{ ...effect, target }]))
}

/** The loss of the links from `one` to `others`, of the links back, and of both. */
function linkFailures(one: ProcessOrRole, others: readonly ProcessOrRole[]): readonly Failure[] {
  const out: Failure = others.map((to) => ({ kind: 'cut', target: one, to }))
  const back: Failure = others.map((target) => ({ kind: 'cut', target, to: one }))
  return [out, back, [...out, ...back]]
}

export const failures: readonly Failure[] = [
  ...each([...members, ...apiservers, ...clients], processFaults),
  ...each(members, diskFaults),
  ...linkFailures('leader', ['follower']),
  ...apiservers.flatMap((apiserver) => [
    ...[...members, ...clients].flatMap((peer) => linkFailures(apiserver, [peer])),
    ...linkFailures(apiserver, ['m1', 'm2', 'm3']),
    // A machine with all three leaders.
    each(['leader', apiserver, ...firstLeaders], [{ kind: 'pause' }]).flat(),
  ]),
]

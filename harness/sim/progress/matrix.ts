/** The rows of the matrix of failures that the simulated control plane can suffer. */
import type { ProcessOrRole, UntimedFault } from '../../../faults/fault.ts'
import { type Failure, singleFailures } from '../../../faults/matrix.ts'
import { isSimulated } from '../faults/sim-target.ts'

/** These start first, so they hold the Leases. */
export const firstLeaders = ['c1', 's1']

const replicas: Readonly<Record<ProcessOrRole, string>> = {
  'controller-manager': 'c1',
  scheduler: 's1',
  'standby-controller-manager': 'c2',
  'standby-scheduler': 's2',
}

export const failures: readonly Failure[] = singleFailures
  .map((failure) => failure.map(withReplicas))
  .filter((failure) => failure.every(canSuffer))

function withReplicas(fault: UntimedFault): UntimedFault {
  const target = replicas[fault.target] ?? fault.target
  return 'to' in fault ? { ...fault, target, to: replicas[fault.to] ?? fault.to } : { ...fault, target }
}

/** The layer has no supervisor, proxy or front, and only its members write to their disks. */
function canSuffer(fault: UntimedFault): boolean {
  const present = fault.kind === 'full-disk' ? /^(leader|follower)$/ : /^(leader|follower|[macsn]\d)$/
  return isSimulated(fault) && present.test(fault.target) && (!('to' in fault) || present.test(fault.to))
}

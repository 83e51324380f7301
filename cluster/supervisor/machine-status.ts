/** The state of a cluster's machines, and how many of them it can lose. Pure. */
import { type ClusterFile, portOf, processesOfKind } from '../definition/cluster-file.ts'
import { processLayoutOf, type MachineDefinition, machinesOf } from '../definition/machines.ts'
import { nodeNameOfId } from '../definition/node-identity.ts'
import type { NetworkLink } from '../../lib/faults/links.ts'
import type { ActiveFault } from '../../lib/faults/active/active-fault.ts'
import { partitionedLinks } from '../../lib/faults/active/wanted-state.ts'
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { ProcessView } from '../host/supervised-process.ts'
import { isWorking, type ProcessObservation } from './observation.ts'
import type { JoinedMachineRow } from './remote-machines.ts'

export interface MachineRow extends Omit<JoinedMachineRow, 'state'> {
  /** The id of its node, such as `n2`. */
  readonly name: string
  /** A local machine is `down`, `paused` or `cut off` if that holds for all of its processes. */
  readonly state: JoinedMachineRow['state'] | 'down' | 'paused' | 'cut off'
  /** Absent if the supervisor is of release 0.6.0 or earlier. */
  readonly processes?: readonly string[]
}

/** Empty for a cluster that has neither local nor joined machines. */
export interface MachineStatus {
  readonly machines?: readonly MachineRow[] | undefined
  /** How many more control-plane machines can fail, whichever they are, without stopping any work. */
  readonly toleratesLosingMachines?: number | undefined
}

interface Evidence {
  readonly cluster: ClusterFile
  readonly observations: readonly ProcessObservation[]
  readonly impairments?: readonly Impairment[]
  readonly faults?: readonly ActiveFault[]
  readonly machines?: readonly JoinedMachineRow[] | undefined
}

/**
 * A machine has at most one member, so the cluster tolerates the loss of no more machines than
 * `toleratesLosing`, the store's figure for members.
 */
export function machineStatus(evidence: Evidence, toleratesLosing: number): MachineStatus {
  const { cluster, impairments = [], faults = [] } = evidence
  const machines = machinesOf(cluster)
  if (machines.length === 0) return {}
  const controlPlane = machines.filter(({ role }) => role === 'control-plane')
  // Only cut links are needed here. All other faults show in the state of their processes.
  const cuts = [
    ...impairments.filter((one) => one.kind === 'cut').flatMap((one) => one.links),
    ...partitionedLinks(processLayoutOf(cluster), faults),
  ]
  const canLose = (count: number) =>
    subsetsOf(controlPlane, count).every((lost) => worksWithout(evidence, cuts, lost))
  let tolerated = 0
  while (tolerated < toleratesLosing && canLose(tolerated + 1)) tolerated += 1
  return { machines: machines.map((machine) => rowOf(evidence, machine)), toleratesLosingMachines: tolerated }
}

/** The apiservers that a running client cannot use, because they were added after it had started. */
export function apiserversUnknownTo(cluster: ClusterFile, { args }: ProcessView): readonly string[] {
  // The clients on a joined machine use its load balancer.
  const urls = cluster.shape.hasMachines && args?.find((arg) => arg.startsWith('--master='))?.split(',')
  if (!urls) return []
  return processesOfKind(cluster, 'apiserver')
    .filter((spec) => !urls.some((url) => url.endsWith(`:${portOf(spec, 'secure')}`)))
    .map((spec) => spec.name)
}

/** Whether kubectl, a controller-manager, a scheduler and a kubelet would still have a path to the store. */
function worksWithout(
  { cluster, observations }: Evidence,
  cuts: readonly NetworkLink[],
  lost: readonly MachineDefinition[],
): boolean {
  const gone = new Set(lost.flatMap(({ processes }) => processes))
  const left = (kind: string) =>
    observations
      .filter((one) => one.view.kind === kind && isWorking(one) && !gone.has(one.view.name))
      .map((one) => one.view)
  const isLinked = (one: string, other: string) =>
    !cuts.some((link) => link.includes(one) && link.includes(other))
  // A worker is not told of an external etcd, but sees that there are no members.
  const isExternal = observations.every(({ view }) => view.kind !== 'store')
  const apiservers = left('apiserver').filter(
    ({ name }) => isExternal || left('store').some((member) => isLinked(name, member.name)),
  )
  const reachesApi = (client: string, unknown: readonly string[] = []) =>
    apiservers.some(({ name }) => isLinked(client, name) && !unknown.includes(name))
  return (
    reachesApi('supervisor') &&
    ['controller-manager', 'scheduler', 'kubelet'].every((kind) =>
      left(kind).some((view) => reachesApi(view.name, apiserversUnknownTo(cluster, view))),
    )
  )
}

function rowOf(
  { cluster, observations, machines: joined }: Evidence,
  machine: MachineDefinition,
): MachineRow {
  const node = nodeNameOfId(cluster, machine.name)
  const reported = joined?.find((row) => row.node === node)
  if (reported) return { ...machine, ...reported }
  const address = cluster.processes.find(({ name }) => name === machine.name)?.host ?? ''
  const own = observations.filter(({ view }) => machine.processes.includes(view.name))
  return { ...machine, address, node, state: stateOf(own), version: cluster.skediaVersion }
}

function stateOf(processes: readonly ProcessObservation[]): MachineRow['state'] {
  const running = processes.filter(({ view }) => view.phase !== 'down')
  if (running.length === 0) return 'down'
  if (running.every(({ view }) => view.isPaused)) return 'paused'
  return running.every(({ isCut }) => isCut) ? 'cut off' : 'up'
}

function subsetsOf<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  if (size === 0) return [[]]
  return items.flatMap((item, at) => subsetsOf(items.slice(at + 1), size - 1).map((rest) => [item, ...rest]))
}

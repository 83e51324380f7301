/**
 * Which processes share a machine, and therefore fail together. Pure.
 *
 * A machine is either a host that has joined, or a local machine of `skedia up --machines`. Both have the
 * same layout, and each of their processes has the machine's number.
 */
import { type ClusterFile, type MachineRole, processNumberOf } from './cluster-file.ts'
import type { ProcessLayout } from '../../lib/faults/active/fault-target.ts'

export interface MachineDefinition {
  /** The id of its node, such as `n2`. */
  readonly name: string
  readonly role: MachineRole
  /** Such as `m2`, `a2`, `c2`, `s2`, `n2` and `p2`. */
  readonly processes: readonly string[]
}

/** In the order of their numbers. Empty if the cluster's control plane is not divided into machines. */
export function machinesOf({ registry, shape, processes, etcd }: ClusterFile): readonly MachineDefinition[] {
  if (registry === undefined)
    return shape.hasMachines ? localMachinesOf(processes.map(({ name }) => name)) : []
  const prefixes = {
    worker: ['f', 'n', 'p'],
    'control-plane': [...(etcd ? [] : ['m']), 'a', 'c', 's', 'f', 'n', 'p'],
  }
  return groupByNumber(
    registry.machines.flatMap(({ role, number }) => prefixes[role].map((prefix) => `${prefix}${number}`)),
  )
}

/** The host's own processes, `f1` and `fake`, are on none of its local machines. */
export function localMachinesOf(processes: readonly string[]): readonly MachineDefinition[] {
  return groupByNumber(processes.filter((name) => name !== 'f1' && name !== 'fake'))
}

export function machineWith(
  machines: readonly MachineDefinition[],
  process: string,
): MachineDefinition | undefined {
  return machines.find(({ processes }) => processes.includes(process))
}

/** Omits joined machines, because a supervisor cannot take down the machine that it runs on. */
export function processLayoutOf(cluster: ClusterFile): ProcessLayout {
  return {
    processes: [...cluster.processes.map(({ name }) => name), 'supervisor'],
    machines: cluster.machine ? [] : machinesOf(cluster),
  }
}

/**
 * Like `processLayoutOf`, but with the processes of other machines, to whose supervisors a fault is
 * forwarded.
 */
export function wholeLayoutOf(cluster: ClusterFile): ProcessLayout {
  const { processes, machines } = processLayoutOf(cluster)
  return {
    processes: [...new Set([...processes, ...machinesOf(cluster).flatMap((one) => one.processes)])],
    machines,
  }
}

function groupByNumber(names: readonly string[]): readonly MachineDefinition[] {
  return [...new Set(names.map(processNumberOf))]
    .sort((one, other) => one - other)
    .map((number) => ({
      name: `n${number}`,
      role: names.includes(`a${number}`) ? 'control-plane' : 'worker',
      processes: names.filter((name) => processNumberOf(name) === number),
    }))
}

/** Applies the resolver of `faults/targets.ts` to a cluster of real processes. Pure. */
import { CliError } from '../../component/cli-error.ts'
import type { Layout } from '../../faults/hosts/host-fault.ts'
import { FaultRefused, isRole, type Replica, resolveTargets } from '../../faults/targets.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { machinesOf } from '../definition/machines.ts'
import { nodeIdOf } from '../definition/node-identity.ts'
import type { ClusterStatus } from './cluster-status.ts'

/** Also takes the names of Node objects. `status` is needed only for roles. @throws CliError */
export function targetsOf(
  cluster: ClusterFile,
  status: ClusterStatus | undefined,
  verb: string,
  targets: readonly string[],
): readonly string[] {
  const member = targets.find((target) => isRole(target) && /leader|follower|members/.test(target))
  if (member && status?.store === 'etcd')
    throw new CliError({
      code: 'E_NO_PROCESS',
      message: `cannot ${verb} the ${member}`,
      found: `the store is an external etcd (leader: ${status.leader ?? 'none'})`,
      fixes: [{ command: 'skedia status', why: 'show its members' }],
    })
  const idOf = (name: string): string => {
    if (name.startsWith('node/')) return `node/${nodeIdOf(cluster, name.slice('node/'.length))}`
    return cluster.processes.some((spec) => spec.name === name) ? name : nodeIdOf(cluster, name)
  }
  try {
    return resolveTargets(status ? replicasOf(status) : [], verb, targets).map(idOf)
  } catch (error) {
    return rethrowRefusal(error)
  }
}

export function replicasOf({ members, processes, leader }: ClusterStatus): readonly Replica[] {
  return [
    ...members.map(({ name, role, cut }) => ({ name, state: role, isCut: cut, isLeading: name === leader })),
    ...processes.map(({ name, state, cut, leading }) => ({
      name,
      state,
      isCut: cut,
      isLeading: leading === true,
    })),
  ]
}

/** A supervisor cannot take a joined machine down as a whole, because it runs on it. */
export function layoutOf(cluster: ClusterFile): Layout {
  return {
    processes: [...cluster.processes.map(({ name }) => name), 'supervisor'],
    machines: cluster.machine ? [] : machinesOf(cluster),
  }
}

/** Also has the processes of joined machines, to whose supervisors a fault is forwarded. */
export function wholeLayoutOf(cluster: ClusterFile): Layout {
  const { processes, machines } = layoutOf(cluster)
  return {
    processes: [...new Set([...processes, ...machinesOf(cluster).flatMap((one) => one.processes)])],
    machines,
  }
}

/** @throws CliError in place of a `FaultRefused`, and any other error as it is */
export function rethrowRefusal(error: unknown): never {
  if (!(error instanceof FaultRefused)) throw error
  const { code, attempted: message, found } = error
  const command = message.includes('pod/') ? 'kubectl get pods -A -o wide' : 'skedia status'
  throw new CliError({ code, message, found, fixes: [{ command }] })
}

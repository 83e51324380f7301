/** Applies the resolver of `lib/faults/targets.ts` to a cluster of real processes. Pure. */
import { CliError } from '../../lib/component/cli-error.ts'
import { isRole, type ComponentReplica, resolveTargets } from '../../lib/faults/targets.ts'
import { UnsupportedFault } from '../../lib/faults/target.ts'
import { parseTarget } from '../../lib/faults/active/fault-target.ts'
import { FaultRefused, PodRefused } from '../../lib/faults/refusal.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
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
    const target = parseTarget(name)
    if (target.kind === 'node') return `node/${nodeIdOf(cluster, target.node)}`
    return cluster.processes.some((spec) => spec.name === name) ? name : nodeIdOf(cluster, name)
  }
  try {
    return resolveTargets(status ? componentReplicasOf(status) : [], verb, targets).map(idOf)
  } catch (error) {
    return rethrowRefusal(error)
  }
}

export function componentReplicasOf({
  members,
  processes,
  leader,
}: ClusterStatus): readonly ComponentReplica[] {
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

/** @throws CliError in place of a `FaultRefused`, and any other error as it is */
export function rethrowRefusal(error: unknown): never {
  if (error instanceof UnsupportedFault) throw new CliError({ code: 'E_USAGE', message: error.message })
  if (!(error instanceof FaultRefused)) throw error
  const { code, attempted: message, found, remedy } = error
  const command = remedy ?? (error instanceof PodRefused ? 'kubectl get pods -A -o wide' : 'skedia status')
  throw new CliError({ code, message, found, fixes: [{ command, ...(remedy && { why: 'then try again' }) }] })
}

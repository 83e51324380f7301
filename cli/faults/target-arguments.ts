/** The arguments with which the fault commands name their targets. */
import type { Command } from 'commander'
import { type ClusterFile, processNamed } from '../../cluster/definition/cluster-file.ts'
import { machineOf } from '../../cluster/definition/machine-list.ts'
import { nodeIdOf } from '../../cluster/definition/node-identity.ts'
import { isRole } from '../../lib/faults/targets.ts'
import { parseTarget } from '../../lib/faults/active/fault-target.ts'
import type { ClusterFlags } from '../commands/cluster-flags.ts'

export interface FaultTargetFlags extends ClusterFlags {
  readonly namespace?: string
}

export function addTargets(command: Command, more = ''): Command {
  return command
    .argument(
      '<targets...>',
      `a process or machine (m1, a1, c1, s1, n1, p1, f1), a role (leader, follower, apiserver, scheduler, controller-manager), node/NAME or pod/NAME${more}`,
    )
    .option('-n, --namespace <name>', 'the namespace of pod/NAME (default: default)')
}

/** Applies `--namespace`. @throws CliError for a name that is unknown, and not one of `words` */
export function givenTargets(
  cluster: ClusterFile,
  targets: readonly string[],
  { namespace = 'default' }: FaultTargetFlags,
  words: readonly string[] = [],
): readonly string[] {
  for (const target of targets) {
    const name = nodeIdOf(cluster, target)
    const isOther =
      isRole(target) ||
      words.includes(target) ||
      !['process', 'rest', 'api'].includes(parseTarget(target).kind)
    if (!isOther && !machineOf(cluster, name)) processNamed(cluster, name)
  }
  return targets.map((target) => target.replace(/^(pod|pvc)\/(?=[^/]+$)/, `$1/${namespace}/`))
}

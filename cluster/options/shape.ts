/** Decides how many of each component a cluster has, from the options of `skedia up`. Pure. */
import { CliError } from '../../lib/component/cli-error.ts'
import type { ClusterFile, ClusterShape, EtcdEngine } from '../definition/cluster-file.ts'
import { defaultShape } from '../definition/cluster-plan.ts'

export interface ShapeOptions {
  /** The number of local control-plane machines. */
  readonly machines?: number | undefined
  /** The default of `machines` for a new cluster, unless another option sets a number of components. */
  readonly defaultMachines?: number | undefined
  /** A restore keeps the local machines of its backup. */
  readonly hasMachines?: true | undefined
  /** One of each component, unless another option says otherwise. */
  readonly minimal?: boolean | undefined
  readonly replicas?: number | undefined
  readonly members?: number | undefined
  readonly apiservers?: number | undefined
  readonly nodes?: number | undefined
  readonly fakeNodes?: number | undefined
  readonly etcd?: EtcdEngine | undefined
  readonly advertiseAddress?: string | undefined
}

/** `up` can change every count except that of members, which needs `skedia member`. @throws CliError */
export function resolveShape(requested: ShapeOptions, existing: ClusterFile | undefined): ClusterShape {
  const before = existing?.shape ?? (requested.etcd ? { ...defaultShape, members: 0 } : defaultShape)
  if (existing !== undefined && requested.etcd !== undefined && existing.etcd === undefined)
    throw hasOwnStore(existing)
  const machines = machineCountOf(requested, existing)
  if (machines !== undefined) requireMachineLayout(machines, requested, existing)
  const shape: ClusterShape = {
    members: machines ?? requested.members ?? (requested.minimal && before.members > 0 ? 1 : before.members),
    apiservers: requested.apiservers ?? (requested.minimal ? 1 : before.apiservers),
    replicas: requested.minimal ? 1 : (requested.replicas ?? before.replicas),
    nodes: requested.nodes ?? before.nodes,
    fakeNodes: requested.fakeNodes ?? before.fakeNodes,
    ...(machines !== undefined && { hasMachines: true }),
  }
  if (existing === undefined || existing.shape.members === shape.members) return shape
  throw new CliError({
    code: 'E_MEMBERS_FIXED',
    message: `up cannot resize cluster ${existing.name} to ${shape.members} members`,
    found: `it has ${existing.shape.members}, and members can change only while it runs`,
    fixes: [
      { command: 'skedia up', why: 'start it unchanged' },
      {
        command: `skedia member ${shape.members > before.members ? 'add' : 'remove NAME'}`,
        why: 'then change them one at a time',
      },
    ],
  })
}

/** Undefined for a cluster without local machines. */
function machineCountOf(requested: ShapeOptions, existing: ClusterFile | undefined): number | undefined {
  const { machines, minimal, members, apiservers, nodes, fakeNodes, etcd, advertiseAddress } = requested
  if (machines !== undefined) return machines
  if (requested.hasMachines ?? existing?.shape.hasMachines) return members ?? existing?.shape.members
  const choices = [existing, minimal, members, apiservers, nodes, fakeNodes, etcd, advertiseAddress]
  return choices.every((choice) => choice === undefined) ? requested.defaultMachines : undefined
}

/** @throws CliError if an option contradicts a layout of `count` control-plane machines */
export function requireMachineLayout(count: number, requested: ShapeOptions, existing?: ClusterFile): void {
  const conflict = machineConflictOf(count, requested, existing)
  if (conflict === undefined) return
  const layout = requested.machines ? `--machines ${count}` : `the cluster's ${count} local machines`
  throw new CliError({
    code: 'E_USAGE',
    message: `cannot combine ${conflict.option} with ${layout}`,
    found: conflict.reason,
    fixes: [{ command: 'skedia up --help' }],
  })
}

export function machineConflictOf(
  count: number,
  requested: ShapeOptions,
  existing?: ClusterFile,
): { readonly option: string; readonly reason: string } | undefined {
  const { members = count, apiservers = count, nodes = count } = requested
  const rules: readonly (readonly [isBroken: unknown, option: string, reason: string])[] = [
    [requested.minimal, '--minimal', 'each machine runs one of each component'],
    [
      requested.advertiseAddress ?? existing?.machine,
      '--advertise-address',
      'local machines share one host, which other hosts cannot join',
    ],
    [requested.etcd ?? existing?.etcd, '--etcd-servers', 'each machine runs a member of the built-in store'],
    [members !== count, `--members ${members}`, 'each machine runs one store member'],
    [apiservers !== count, `--apiservers ${apiservers}`, 'each machine runs one apiserver'],
    [nodes < count, `--nodes ${nodes}`, 'each machine runs one node'],
    [
      nodes > count && requested.machines,
      `--nodes ${nodes}`,
      'each machine runs one node; add workers afterwards with skedia node add',
    ],
  ]
  const broken = rules.find(([isBroken]) => isBroken)
  return broken && { option: broken[1], reason: broken[2] }
}

function hasOwnStore(existing: ClusterFile): CliError {
  return new CliError({
    code: 'E_MEMBERS_FIXED',
    message: `cluster ${existing.name} cannot switch to an external etcd directly`,
    found: 'its data is in the built-in store',
    fixes: [
      { command: 'skedia up', why: 'keep the built-in store' },
      {
        command: 'skedia up --restore FILE --etcd-servers …',
        why: 'move it with a backup; see docs/guides/operations.md',
      },
    ],
  })
}

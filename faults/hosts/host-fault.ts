/**
 * Faults that hit more than one process: those of machines, nodes and pods, and partitions. Pure.
 *
 *     n2                   a machine, or the node in a cluster without machines
 *     node/n2              the kubelet, the proxy and the pods, without the machine's control plane
 *     pod/NAMESPACE/NAME   one pod
 *
 * The groups of a partition can also name processes, `api` for the control plane, and `rest`.
 */
import { isUsed } from '../impairments/impairment.ts'
import type { Link } from '../links.ts'

export type Groups = readonly (readonly string[])[]

/** An active fault. Its fields are part of `status -o json`. */
export interface HostFault {
  readonly kind: 'power-off' | 'pause' | 'cut' | 'partition'
  /** A partition has a name of its own, such as `partition/1`. */
  readonly target: string
  readonly groups?: Groups
  /** The uid of each pod that it names. A later pod of the same name does not inherit the fault. */
  readonly podUids?: Readonly<Record<string, string>>
}

export interface Layout {
  /** These include `supervisor`, which stands for the load balancer and the clients behind it. */
  readonly processes: readonly string[]
  /** Empty in a cluster without local machines. */
  readonly machines: readonly { readonly name: string; readonly processes: readonly string[] }[]
}

export function isPod(name: string): boolean {
  return name.startsWith('pod/')
}

/** `n2` for `n2` and `node/n2`, and undefined for any other kind of name. */
export function nodeOf(name: string): string | undefined {
  return /^(?:node\/)?(n\d+)$/.exec(name)?.[1]
}

export function namesIn({ target, groups }: HostFault): readonly string[] {
  return groups?.flat() ?? [target]
}

export function processesOf({ processes, machines }: Layout, name: string): readonly string[] {
  const node = nodeOf(name)
  const own = node ? [node, node.replace('n', 'p')] : [name]
  return machines.find((one) => one.name === name)?.processes ?? processes.filter((one) => own.includes(one))
}

/** The links between processes that the faults cut. A paused process is silent without that. */
export function severedLinks(layout: Layout, faults: readonly HostFault[]): readonly Link[] {
  const cuts = faults.filter(({ kind }) => kind !== 'pause')
  const sides = new Map(layout.processes.map((name) => [name, cuts.map((cut) => sideOf(layout, cut, name))]))
  const isApart = ([from, to]: Link) =>
    sides.get(from)?.some((side, at) => areApart(side, sides.get(to)?.[at]))
  return layout.processes
    .flatMap((from) => layout.processes.map((to): Link => [from, to]))
    .filter((link) => isApart(link) && isUsed(link))
}

/** The links between store members that partitions cut. */
export function partitionedLinks(layout: Layout, faults: readonly HostFault[]): readonly Link[] {
  const partitions = faults.filter(({ groups }) => groups)
  return severedLinks(layout, partitions).filter((link) => link.every((name) => name.startsWith('m')))
}

/** Whatever is on no side reaches all sides. */
export function areApart(one: number | undefined, other: number | undefined): boolean {
  return one !== undefined && other !== undefined && one !== other
}

/**
 * The index of a process's group. The most specific name decides. `rest` has whatever is like something that
 * the other groups name: the other members for a member, and the other machines for a machine.
 */
export function sideOf(layout: Layout, fault: HostFault, process: string): number | undefined {
  const { groups } = fault
  if (groups === undefined) return Number(processesOf(layout, fault.target).includes(process))
  const number = process.slice(1)
  const isOnNode = /^[np]\d/.test(process)
  const isOnHost = processesOf(layout, `n${number}`).includes(process)
  const names = [isOnNode ? `node/n${number}` : process, ...(isOnHost ? [`n${number}`] : [])]
  const isAlike = (name: string) => names.some((own) => own.replace(/\d+$/, '') === name.replace(/\d+$/, ''))
  const candidates = [...names, groups.flat().some(isAlike) && 'rest', !isOnNode && 'api']
  const side = candidates.map((name) => name && groupWith(fault, name)).find((at) => typeof at === 'number')
  return side ?? (process === 'supervisor' ? quorumSideOf(layout, fault) : undefined)
}

export function groupWith({ groups = [] }: HostFault, name: string): number | undefined {
  const at = groups.findIndex((group) => group.includes(name))
  return at < 0 ? undefined : at
}

/** Otherwise the pods of a minority of machines would still reach the quorum, through the load balancer. */
function quorumSideOf(layout: Layout, fault: HostFault): number | undefined {
  if (!layout.machines.some(({ name }) => namesIn(fault).includes(name))) return undefined
  const sides = layout.processes
    .filter((name) => /^m\d/.test(name))
    .map((name) => sideOf(layout, fault, name))
  return sides.find((side) => 2 * sides.filter((other) => other === side).length > sides.length)
}

/** Such as `n2 has no power`. */
export function describeHostFault({ kind, target, groups = [] }: HostFault): string {
  const partition = `separates ${groups.map((group) => group.join(', ')).join(' | ')}`
  return `${target} ${{ 'power-off': 'has no power', pause: 'is frozen', cut: 'is cut off', partition }[kind]}`
}

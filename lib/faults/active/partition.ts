/** Which side of a partition each process and pod is on. Pure. */
import { isDefined } from '../../platform/narrowing.ts'
import { isUsed } from '../impairments/impairment.ts'
import type { NetworkLink } from '../links.ts'
import { FaultRefused } from '../refusal.ts'
import {
  type FaultTarget,
  isMember,
  isOnNode,
  type ProcessLayout,
  parseTarget,
  processesOf,
  processKindOf,
  widened,
} from './fault-target.ts'

export type Groups = readonly (readonly FaultTarget[])[]
export type GroupNames = readonly (readonly string[])[]

/** The index of a group. Whatever is in no group reaches all of them. */
type Side = number | undefined

export interface Sides {
  readonly processes: Readonly<Record<string, Side>>
  /** By UID. */
  readonly pods: Readonly<Record<string, Side>>
  /** The side of the pods that no group names, unless their node has one. */
  readonly otherPods: Side
}

/** @throws FaultRefused unless the partition would separate something */
export function parsePartition(layout: ProcessLayout, names: GroupNames): Groups {
  const refusal = (found: string) =>
    new FaultRefused('E_USAGE', `cannot partition into ${JSON.stringify(names)}`, found)
  const groups = names.map((group) => group.map((name) => widened(parseTarget(name, layout))))
  const targets = groups.flat()
  const hasSide = (name: string) => ![undefined, 'proxy', 'front'].includes(processKindOf(name))
  const known = [...layout.processes.filter(hasSide), 'api', 'rest']
  const unknown = targets.find(
    (one) => one.kind !== 'pod' && !known.includes('node' in one ? one.node : one.name),
  )
  if (unknown) throw refusal(`${unknown.name} is not a pod or one of ${known.join(', ')}`)
  if (
    groups.length < 2 ||
    groups.some((group) => group.length === 0) ||
    new Set(names.flat()).size < targets.length
  )
    throw refusal('expected two or more groups that do not overlap')
  const sides = sidesOf(layout, groups)
  const ofKind = (kind: string) =>
    layout.processes.filter((name) => processKindOf(name) === kind).map((name) => sides.processes[name])
  const pods = [...Object.values(sides.pods), sides.otherPods, ...ofKind('kubelet')]
  const separatesPods = pods.some((side) =>
    [...pods, ...ofKind('apiserver')].some((other) => areApart(side, other)),
  )
  if (separatesPods || linksAcross(sides).length > 0) return groups
  throw refusal('expected two or more groups that have links with each other')
}

export function sidesOf(layout: ProcessLayout, groups: Groups): Sides {
  const processes = Object.fromEntries(layout.processes.map((name) => [name, sideOf(layout, groups, name)]))
  // The load balancer is on the side that has the quorum. Otherwise the pods on a minority of machines would
  // reach the majority through it.
  const members = layout.processes.filter(isMember).map((name) => processes[name])
  if (groups.flat().some(({ kind }) => kind === 'machine'))
    processes['supervisor'] ??= members.find(
      (side) => 2 * members.filter((one) => one === side).length > members.length,
    )
  const pods = groups.flatMap((group, side) =>
    group
      .map((one) => (one.kind === 'pod' ? ([one.uid ?? one.name, side] as const) : undefined))
      .filter(isDefined),
  )
  const otherPods = pods.length > 0 ? groupWith(groups, ({ kind }) => kind === 'rest') : undefined
  return { processes, pods: Object.fromEntries(pods), otherPods }
}

/**
 * A process is in the first of these groups that exists:
 *
 * 1. The one that names the process or its node.
 * 2. The one that names its machine.
 * 3. `rest`, if any group names a peer: a process of its kind, another node or another machine.
 * 4. `api`, if the process is part of the control plane.
 */
function sideOf(layout: ProcessLayout, groups: Groups, process: string): Side {
  const contains = (target: FaultTarget) => processesOf(layout, target).includes(process)
  const isPeer = ({ kind, name }: FaultTarget) =>
    (kind === 'process' && processKindOf(name) === processKindOf(process)) ||
    (kind === 'node' && isOnNode(process)) ||
    (kind === 'machine' && layout.machines.some(({ processes }) => processes.includes(process)))
  return (
    groupWith(groups, (target) => target.kind !== 'machine' && contains(target)) ??
    groupWith(groups, contains) ??
    groupWith(groups, ({ kind }) => kind === 'rest' && groups.flat().some(isPeer)) ??
    groupWith(groups, ({ kind }) => kind === 'api' && !isOnNode(process))
  )
}

function groupWith(groups: Groups, isMatch: (target: FaultTarget) => boolean): Side {
  const at = groups.findIndex((group) => group.some(isMatch))
  return at < 0 ? undefined : at
}

function areApart(one: Side, other: Side): boolean {
  return one !== undefined && other !== undefined && one !== other
}

/** The links between processes on different sides. */
export function linksAcross({ processes }: Pick<Sides, 'processes'>): readonly NetworkLink[] {
  const names = Object.keys(processes)
  return names
    .flatMap((from) => names.map((to): NetworkLink => [from, to]))
    .filter(([from, to]) => areApart(processes[from], processes[to]) && isUsed([from, to]))
}

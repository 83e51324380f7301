/**
 * Derives the state of processes, links and disks from the whole list of active faults. Pure. The order of
 * the list does not matter, so no fault can undo another.
 */
import { fieldOf } from '../../api/meta/json.ts'
import { defined, unreachable } from '../../platform/assert.ts'
import { type ActiveImpairment, delayMsMax } from '../impairments/impairment.ts'
import type { Link } from '../links.ts'
import type { ActiveFault } from './active-fault.ts'
import { type FaultTarget, isMember, type Layout, processesOf } from './fault-target.ts'
import { linksAcross, type Sides, sidesOf } from './partition.ts'

/** Where several apply, the last one wins. Unlike a `killed` process, one that is `off` closes no socket. */
const stops = ['paused', 'killed', 'off'] as const

/** Whatever is not listed has no fault. */
export interface WantedState {
  readonly processes: Map<string, (typeof stops)[number]>
  /** The processes that are cut off, by themselves or with their node or machine. */
  readonly isolated: Map<string, 'alone' | 'with-node'>
  /** The nodes and pods whose containers do not run. */
  readonly frozen: FaultTarget[]
  /** The nodes that have lost their containers and memory. */
  readonly nodesOff: Set<string>
  /** The links between processes that carry nothing, apart from those of `impairments`. */
  readonly cutLinks: Link[]
  readonly impairments: ActiveImpairment[]
  readonly network: WantedNetwork
  readonly fullDisks: FaultTarget[]
}

/** What happens to the packets of nodes and pods. */
export interface WantedNetwork {
  /** The nodes that are off, frozen or isolated, and the processes that share that fault. */
  readonly silentNodes: string[]
  readonly silentProcesses: string[]
  /** By UID. */
  readonly isolatedPods: string[]
  readonly partitions: Sides[]
  /** At most one entry for each node or pod. */
  readonly degraded: (Place & { dropPercent: number; delayMs: number })[]
}

type Place = { readonly node: string } | { readonly podUid: string }

export function wantedState(layout: Layout, faults: readonly ActiveFault[]): WantedState {
  const wanted: WantedState = {
    processes: new Map(),
    isolated: new Map(),
    frozen: [],
    nodesOff: new Set(),
    cutLinks: partitionedLinks(layout, faults),
    impairments: [],
    network: { silentNodes: [], silentProcesses: [], isolatedPods: [], partitions: [], degraded: [] },
    fullDisks: [],
  }
  for (const fault of faults) {
    if (fault.kind === 'impairment') wanted.impairments.push({ ...fault.impairment, id: fault.id })
    else if (fault.kind === 'split') wanted.network.partitions.push(sidesOf(layout, fault.groups))
    else addEffect(wanted, layout, fault)
  }
  return wanted
}

/** The links between processes that the partitions among `faults` cut. */
export function partitionedLinks(layout: Layout, faults: readonly ActiveFault[]): Link[] {
  return faults.flatMap((fault) => (fault.kind === 'split' ? linksAcross(sidesOf(layout, fault.groups)) : []))
}

function addEffect(
  wanted: WantedState,
  layout: Layout,
  fault: Extract<ActiveFault, { target: unknown }>,
): void {
  const { target } = fault
  const own = processesOf(layout, target)
  const apart = {
    processes: Object.fromEntries(layout.processes.map((name) => [name, Number(own.includes(name))])),
  }
  const stop = (state: (typeof stops)[number]): void => {
    for (const name of own)
      if (stops.indexOf(state) >= stops.indexOf(wanted.processes.get(name) ?? state))
        wanted.processes.set(name, state)
  }
  const silence = (): void => {
    if (!('node' in target)) return
    wanted.network.silentNodes.push(target.node)
    wanted.network.silentProcesses.push(...own)
  }
  switch (fault.kind) {
    case 'kill':
      return stop('killed')
    case 'pause':
      if (target.kind !== 'process') wanted.frozen.push(target)
      silence()
      return stop('paused')
    case 'power-off':
    case 'power-cut':
      wanted.frozen.push(target)
      if ('node' in target) wanted.nodesOff.add(target.node)
      wanted.cutLinks.push(...linksAcross(apart))
      silence()
      return stop('off')
    case 'isolate':
      for (const name of own)
        wanted.isolated.set(
          name,
          target.kind === 'process' ? 'alone' : (wanted.isolated.get(name) ?? 'with-node'),
        )
      // If the fault outlasts a restart, the peers must shun the new process until that has been told.
      if (fault.pid === undefined) wanted.cutLinks.push(...linksAcross(apart))
      if (target.kind === 'pod') wanted.network.isolatedPods.push(defined(target.uid, 'UID'))
      return silence()
    case 'drop':
      return degrade(wanted.network, target, fault.percent, 0)
    case 'delay': {
      // The members of local machines talk over loopback, and not through their nodes' links.
      const links = linksAcross(apart).filter((link) => link.every(isMember))
      const delayMs = Math.min(fault.delayMs, delayMsMax)
      if (delayMs > 0) wanted.impairments.push({ kind: 'delay', delayMs, links, id: fault.id })
      return degrade(wanted.network, target, 0, fault.delayMs)
    }
    case 'full-disk':
      return void wanted.fullDisks.push(target)
    case 'bit-flip':
      return
    default:
      return unreachable(fault)
  }
}

/** Delays add up, and losses are independent. */
function degrade(
  { degraded }: WantedNetwork,
  target: FaultTarget,
  dropPercent: number,
  delayMs: number,
): void {
  const place = placeOf(target)
  const entry = degraded.find((one) =>
    Object.entries(place).every(([key, value]) => fieldOf(one, key) === value),
  )
  if (entry === undefined) return void degraded.push({ ...place, dropPercent, delayMs })
  entry.dropPercent += ((100 - entry.dropPercent) * dropPercent) / 100
  entry.delayMs += delayMs
}

export function placeOf(target: FaultTarget): Place {
  if ('node' in target) return { node: target.node }
  return { podUid: defined(target.kind === 'pod' ? target.uid : undefined, `the UID of ${target.name}`) }
}

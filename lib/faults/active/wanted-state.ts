/**
 * Derives the state of processes, links and disks from the whole list of active faults. Pure. The order of
 * the list does not matter, so no fault can undo another.
 */
import { assert, defined, unreachable } from '../../platform/assert.ts'
import { type ActiveImpairment, delayMsMax } from '../impairments/impairment.ts'
import type { NetworkLink } from '../links.ts'
import { type ActiveFault, isInstant, type TargetedFault } from './active-fault.ts'
import { type FaultTarget, isMember, type ProcessLayout, processesOf, targetUidOf } from './fault-target.ts'
import { linksAcross, type Sides, sidesOf } from './partition.ts'

/**
 * If faults stop a process in several ways, the state that comes last in this list wins. Unlike a `killed`
 * process, one that is `off` closes no socket.
 */
const stops = ['paused', 'killed', 'off'] as const

/** Whatever is not listed has no fault. Each driver accounts for every field with `assertAllHandled`. */
export interface WantedState {
  readonly processes: Map<string, (typeof stops)[number]>
  /** The processes that are cut off, by themselves or with their node or machine. */
  readonly isolated: Map<string, 'alone' | 'with-node'>
  /** The nodes and pods whose containers do not run. */
  readonly frozen: FaultTarget[]
  /** The UIDs of the pods in which the kubelet must start no container. */
  readonly heldPods: Set<string>
  /** The nodes that have lost their containers and memory. */
  readonly nodesOff: Set<string>
  /** The links between processes that are cut, in addition to those that `impairments` cut. */
  readonly cutLinks: NetworkLink[]
  readonly impairments: ActiveImpairment[]
  readonly network: WantedNetwork
  readonly fullDisks: FaultTarget[]
}

/** What happens to the packets of nodes and pods. */
export interface WantedNetwork {
  /** The processes whose node or machine is off, frozen or isolated. */
  readonly silentProcesses: string[]
  readonly partitions: Sides[]
  readonly nodeLinks: DegradedLinks
  readonly podLinks: DegradedLinks
}

/**
 * A driver destructures the fields that it applies or has a reason to ignore, and passes the rest here. A new
 * field then fails to compile in every driver that does not know it.
 */
export function assertAllHandled(rest: Record<string, never>): void {
  assert(Object.keys(rest).length === 0, () => `a driver ignores ${Object.keys(rest).join(', ')}`)
}

/** Whether the firewall rules need the addresses of pods, which are read from the nodes' disks. */
export function namesPods({ podLinks, partitions }: WantedNetwork): boolean {
  return [podLinks, ...partitions.map(({ pods }) => pods)].some((byUid) => Object.keys(byUid).length > 0)
}

/** The loss and delay of each link, by the name of a node or the UID of a pod. A silent link drops 100 %. */
type DegradedLinks = Record<string, { readonly dropPercent: number; readonly delayMs: number }>

export function wantedState(layout: ProcessLayout, faults: readonly ActiveFault[]): WantedState {
  const wanted: WantedState = {
    processes: new Map(),
    isolated: new Map(),
    frozen: [],
    heldPods: new Set(),
    nodesOff: new Set(),
    cutLinks: partitionedLinks(layout, faults),
    impairments: [],
    network: { silentProcesses: [], partitions: [], nodeLinks: {}, podLinks: {} },
    fullDisks: [],
  }
  for (const fault of faults) {
    if (fault.kind === 'impairment') wanted.impairments.push({ ...fault.impairment, id: fault.id })
    else if (fault.kind === 'partition') wanted.network.partitions.push(sidesOf(layout, fault.groups))
    else addEffect(wanted, layout, fault)
  }
  return wanted
}

/** The links between processes that the partitions among `faults` cut. */
export function partitionedLinks(layout: ProcessLayout, faults: readonly ActiveFault[]): NetworkLink[] {
  return faults
    .filter((fault) => fault.kind === 'partition')
    .flatMap((fault) => linksAcross(sidesOf(layout, fault.groups)))
}

function addEffect(wanted: WantedState, layout: ProcessLayout, fault: TargetedFault): void {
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
    degrade(wanted.network, target, 100, 0)
    wanted.network.silentProcesses.push(...own)
  }
  const hold = (): void => {
    const uid = targetUidOf(target)
    if (uid !== undefined) wanted.heldPods.add(uid)
  }
  switch (fault.kind) {
    case 'kill':
      if (!isInstant(fault)) hold()
      return stop('killed')
    case 'pause':
      if (target.kind !== 'process') wanted.frozen.push(target)
      hold()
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
      // A restarted process does not know at first that it is isolated, so its peers cut the links too.
      if (fault.pid === undefined) wanted.cutLinks.push(...linksAcross(apart))
      if (target.kind === 'pod') degrade(wanted.network, target, 100, 0)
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
      wanted.fullDisks.push(target)
      return
    case 'bit-flip':
      return // It has no lasting state; see `FaultDriver.applyOnce`.
    default:
      return unreachable(fault)
  }
}

/** Delays add up, and losses are independent. */
function degrade(network: WantedNetwork, target: FaultTarget, dropPercent: number, delayMs: number): void {
  const links = 'node' in target ? network.nodeLinks : network.podLinks
  const key = 'node' in target ? target.node : defined(targetUidOf(target), `the UID of ${target.name}`)
  const former = links[key] ?? { dropPercent: 0, delayMs: 0 }
  links[key] = {
    dropPercent: 100 - ((100 - former.dropPercent) * (100 - dropPercent)) / 100,
    delayMs: former.delayMs + delayMs,
  }
}

/** An entry in the list of active faults, and how a user's fault becomes one. Pure. */
import type { FaultEffect, FaultKind, UntimedFault } from '../fault.ts'
import { type Impairment, impairmentOf, namesIn } from '../impairments/impairment.ts'
import { FaultRefused } from '../refusal.ts'
import { UnsupportedFault } from '../target.ts'
import {
  type FaultTarget,
  isMember,
  type Layout,
  parseTarget,
  processesOf,
  processKindOf,
  requireKnown,
  widened,
} from './fault-target.ts'
import { type Groups, parsePartition } from './partition.ts'

/** The faults that users can inject into one target: what each takes, and how `status` describes it. */
export const targetedKinds = {
  kill: { takes: ['process', 'pod'], state: 'is down' },
  'power-off': { takes: ['machine', 'node'], state: 'has no power' },
  'power-cut': { takes: ['machine', 'node'], state: 'has no power after a power cut' },
  pause: { takes: ['process', 'machine', 'node', 'pod'], state: 'is frozen' },
  isolate: { takes: ['process', 'machine', 'node', 'pod'], state: 'is cut off' },
  drop: { takes: ['machine', 'node', 'pod'], state: 'loses packets' },
  delay: { takes: ['machine', 'node', 'pod'], state: 'has a slow network' },
  'full-disk': { takes: ['machine', 'node', 'pod', 'volume'], state: 'has a full volume' },
  'bit-flip': { takes: ['machine', 'node', 'pod', 'volume'], state: 'has a flipped bit' },
} satisfies { [Kind in FaultKind]?: { takes: readonly FaultTarget['kind'][]; state: string } }

export type TargetedKind = keyof typeof targetedKinds

/** The faults that need no real containers, packets or volumes, unless they hit a pod. */
const simulatedKinds: readonly TargetedKind[] = ['kill', 'pause', 'isolate', 'power-off']

/** The faults of packets, which a pod without an address of its own cannot take. */
export const packetKinds: readonly AimedFault['kind'][] = ['isolate', 'split', 'drop', 'delay']

export type AimedFault = (
  | (FaultEffect<TargetedKind> & { readonly target: FaultTarget })
  | { readonly kind: 'split'; readonly groups: Groups; readonly number?: number }
  | { readonly kind: 'impairment'; readonly impairment: Impairment }
) & {
  /** A schedule will end it by its id. It is listed even if an equal fault is active. */
  readonly isScheduled?: boolean
  /** Set if it ends with this run of its process. */
  readonly pid?: number | undefined
}

export type ActiveFault = AimedFault & { readonly id: number }

export function isTargetedKind(kind: string): kind is TargetedKind {
  return Object.hasOwn(targetedKinds, kind)
}

export function needsRealPods(kind: string): boolean {
  return isTargetedKind(kind) && !simulatedKinds.includes(kind)
}

export function takes(kind: TargetedKind, target: FaultTarget): boolean {
  return targetedKinds[kind].takes.some((one) => one === target.kind)
}

export function isPowerLoss(kind: string): boolean {
  return kind === 'power-off' || kind === 'power-cut'
}

/** Such a fault leaves nothing to undo, so it ends as soon as it has taken effect. */
export function isInstant(fault: AimedFault): boolean {
  return fault.kind === 'bit-flip' || (fault.kind === 'kill' && fault.target.kind === 'pod')
}

export function targetsIn(fault: AimedFault): readonly FaultTarget[] {
  if (fault.kind === 'impairment') return namesIn(fault.impairment).map((name) => ({ kind: 'process', name }))
  return fault.kind === 'split' ? fault.groups.flat() : [fault.target]
}

export function processesUnder(layout: Layout, fault: AimedFault): readonly string[] {
  return targetsIn(fault).flatMap((target) => processesOf(layout, target))
}

/** The fault must name no role. @throws FaultRefused, UnsupportedFault */
export function aim(layout: Layout, fault: UntimedFault): AimedFault {
  const given = parseTarget(fault.target, layout)
  if (fault.kind === 'split')
    return { kind: 'split', groups: parsePartition(layout, [[fault.target, ...fault.with], fault.from]) }
  if (fault.kind === 'partition') {
    const own = 'node' in given ? given.node : given.name
    const alike = layout.processes.filter((name) => processKindOf(name) === processKindOf(own))
    const next = [...alike, ...alike].slice(alike.indexOf(own) + 1).slice(0, fault.size - 1)
    const others = next.map((name) => given.name.replace(own, name))
    return aim(layout, { kind: 'split', target: given.name, with: others, from: ['rest'] })
  }
  if (hitsWholeTarget(fault)) return { ...fault, target: targetOf(layout, fault.kind, fault.target) }
  // These topologies are those of the store.
  const fits = ['bridge', 'ring'].includes(fault.kind) ? isMember(given.name) : given.kind === 'process'
  const scope = { members: layout.processes.filter(isMember), hosts: layout.processes }
  const impairment = fits && impairmentOf(fault, scope)
  if (impairment) return { kind: 'impairment', impairment }
  throw new UnsupportedFault('this cluster', fault)
}

/** Otherwise it is a partition, or it impairs a process's links, disk or clock. */
export function hitsWholeTarget(fault: UntimedFault): fault is UntimedFault & FaultEffect<TargetedKind> {
  if (fault.kind === 'isolate') return fault.direction === 'both'
  if (fault.kind === 'kill' || isPowerLoss(fault.kind)) return true
  return isTargetedKind(fault.kind) && takes(fault.kind, widened(parseTarget(fault.target)))
}

/** `kill n2` hits only the kubelet, and a process loses power with its machine. @throws FaultRefused */
export function targetOf(layout: Layout, kind: TargetedKind, name: string): FaultTarget {
  const verb = kind === 'power-off' ? 'power off' : kind
  const given = parseTarget(name, layout)
  requireKnown(layout, verb, given)
  if (name === 'supervisor')
    throw new FaultRefused('E_NO_PROCESS', `cannot ${verb} ${name}`, 'it must stay up to end the fault')
  const machine = layout.machines.find(({ processes }) => processes.includes(name))?.name ?? name
  const readings = [given, parseTarget(name), parseTarget(machine, layout), widened(given)]
  const target = readings.find((one) => takes(kind, one))
  if (target) return target
  const found =
    kind === 'kill' && given.kind === 'node'
      ? `power it off, or kill its kubelet, ${given.node}`
      : `this fault takes only a ${targetedKinds[kind].takes.join(' or ')}`
  throw new FaultRefused('E_USAGE', `cannot ${verb} ${name}`, found)
}

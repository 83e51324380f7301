/**
 * The type of an entry in the list of active faults, and the conversion of a user's fault into such an entry.
 * Pure.
 */
import {
  type FaultEffect,
  faultKinds,
  hasHarm,
  isAppliedBy,
  type KindOf,
  type UntimedFault,
} from '../fault.ts'
import { type Impairment, impairmentOf, namesIn } from '../impairments/impairment.ts'
import { FaultRefused } from '../refusal.ts'
import { UnsupportedFault } from '../target.ts'
import {
  type FaultTarget,
  isMember,
  type ProcessLayout,
  parseTarget,
  processesOf,
  processKindOf,
  requireKnown,
  widened,
} from './fault-target.ts'
import { type Groups, parsePartition } from './partition.ts'

/** The kinds that hit one whole target of a cluster: a process, machine, node, pod or volume. */
export type TargetedKind = Exclude<KindOf<'real-pods'>, 'partition'>

/** A fault whose targets have been parsed. A driver needs to distinguish only these three forms. */
export type ParsedFault = (
  | (FaultEffect<TargetedKind> & { readonly target: FaultTarget })
  | { readonly kind: 'partition'; readonly groups: Groups; readonly number?: number }
  | { readonly kind: 'impairment'; readonly impairment: Impairment }
) & {
  /** A schedule will end this fault by its id, so it is listed even if an equal fault is active. */
  readonly isScheduled?: boolean
  /** Set if the fault ends when the process with this pid exits. */
  readonly pid?: number | undefined
}

export type ActiveFault = ParsedFault & { readonly id: number }

export type TargetedFault = Extract<ActiveFault, { target: unknown }>

export function isTargetedKind(kind: string): kind is TargetedKind {
  return kind !== 'partition' && isAppliedBy('real-pods', { kind })
}

export function takes(kind: KindOf<'real-pods'>, target: FaultTarget): boolean {
  return faultKinds[kind].takes.some((one) => one === target.kind)
}

export function isPowerLoss(kind: string): boolean {
  return hasHarm(kind, 'power-loss')
}

/**
 * Whether a fault leaves nothing to undo, and so ends as soon as it has taken effect. That includes a
 * command's kill of a pod: the command has no duration, so the kubelet restarts the containers at once.
 */
export function isInstant(fault: ParsedFault): boolean {
  return fault.kind === 'bit-flip' || (isKillOfPod(fault) && !fault.isScheduled)
}

export function isKillOfPod(fault: ParsedFault): boolean {
  return fault.kind === 'kill' && fault.target.kind === 'pod'
}

export function targetsIn(fault: ParsedFault): readonly FaultTarget[] {
  if (fault.kind === 'impairment') return namesIn(fault.impairment).map((name) => ({ kind: 'process', name }))
  return fault.kind === 'partition' ? fault.groups.flat() : [fault.target]
}

export function processesUnder(layout: ProcessLayout, fault: ParsedFault): readonly string[] {
  return targetsIn(fault).flatMap((target) => processesOf(layout, target))
}

/**
 * Converts a schedule's fault for the list of active faults. Its roles must have been resolved.
 * @throws FaultRefused, UnsupportedFault
 */
export function parseFault(layout: ProcessLayout, fault: UntimedFault): ParsedFault {
  const given = parseTarget(fault.target, layout)
  if (fault.kind === 'split')
    return { kind: 'partition', groups: parsePartition(layout, [[fault.target, ...fault.with], fault.from]) }
  if (fault.kind === 'partition') {
    const own = 'node' in given ? given.node : given.name
    const alike = layout.processes.filter((name) => processKindOf(name) === processKindOf(own))
    const next = [...alike, ...alike].slice(alike.indexOf(own) + 1).slice(0, fault.size - 1)
    const others = next.map((name) => given.name.replace(own, name))
    return { kind: 'partition', groups: parsePartition(layout, [[given.name, ...others], ['rest']]) }
  }
  if (hitsWholeTarget(fault)) return { ...fault, target: faultTargetOf(layout, fault.kind, fault.target) }
  // A bridge or ring is a partition of the store, so its target must be a member.
  const fits = ['bridge', 'ring'].includes(fault.kind) ? isMember(given.name) : given.kind === 'process'
  const scope = { members: layout.processes.filter(isMember), hosts: layout.processes }
  const impairment = fits && impairmentOf(fault, scope)
  if (impairment) return { kind: 'impairment', impairment }
  throw new UnsupportedFault('this cluster', fault)
}

/** False for a partition, and for a fault that only impairs the links, disk or clock of a process. */
export function hitsWholeTarget(fault: UntimedFault): fault is UntimedFault & FaultEffect<TargetedKind> {
  if (fault.kind === 'isolate') return fault.direction === 'both'
  if (fault.kind === 'kill' || isPowerLoss(fault.kind)) return true
  return isTargetedKind(fault.kind) && takes(fault.kind, widened(parseTarget(fault.target)))
}

/**
 * Resolves a name to the target that suits this kind of fault. For example, `kill n2` hits only the kubelet,
 * whereas powering off a process hits its whole machine.
 * @throws FaultRefused
 */
export function faultTargetOf(layout: ProcessLayout, kind: TargetedKind, name: string): FaultTarget {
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
      : `this fault takes only a ${faultKinds[kind].takes.join(' or ')}`
  throw new FaultRefused('E_USAGE', `cannot ${verb} ${name}`, found)
}

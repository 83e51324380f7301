/**
 * Translates between the list of active faults and the released commands, which name targets and not ids.
 * The command `cut` and its row in `status` stand for the kind `isolate`. Elsewhere, only links are cut.
 */
import { type Action, effectsOfActions, type FaultAction, isFaultAction } from '../actions.ts'
import { describeImpairment } from '../impairments/impairment.ts'
import { FaultRefused } from '../refusal.ts'
import {
  type ActiveFault,
  isPowerLoss,
  processesUnder,
  type TargetedKind,
  targetedKinds,
  targetOf,
  targetsIn,
} from './active-fault.ts'
import type { ActiveFaults } from './active-faults.ts'
import { describeProcess, type FaultTarget, parseTarget, processesOf, requireKnown } from './fault-target.ts'
import { type GroupNames, parsePartition } from './partition.ts'

interface ActionResult {
  /** What the action was applied to, which for `start m2` can be its machine. */
  readonly name: string
  readonly kind: FaultTarget['kind']
  readonly changed: boolean
  readonly atMs?: number | undefined
  readonly evidence?: string | undefined
  readonly ended?: readonly ActiveFault[]
}

/** A fault in `status -o json`. */
export interface FaultRow {
  readonly kind: Exclude<TargetedKind, 'isolate'> | 'cut' | 'partition'
  /** A partition has a name of its own, such as `partition/1`. */
  readonly target: string
  readonly groups?: GroupNames
  readonly podUids?: Readonly<Record<string, string>>
  /** Absent up to release 0.7.0. */
  readonly id?: number
}

/** Applies an action to all targets at once. They are not roles. @throws FaultRefused */
export async function act(
  faults: ActiveFaults,
  action: Action,
  names: readonly string[],
): Promise<readonly ActionResult[]> {
  if (!isFaultAction(action)) return Promise.all(names.map((name) => recover(faults, action, name)))
  const effect = effectsOfActions[action]
  const targets = names.map((name) => targetOf(faults.layout, effect.kind, name))
  const begun = await faults.begin(targets.map((target) => ({ ...effect, target })))
  return targets.map((target, at) => ({ ...begun[at], ...target, changed: begun[at] !== undefined }))
}

/** @returns the name with which `heal` ends it @throws FaultRefused */
export async function partition(faults: ActiveFaults, names: GroupNames): Promise<string> {
  const begun = await faults.begin([{ kind: 'split', groups: parsePartition(faults.layout, names) }])
  return begun.map((one) => one && nameOf(one.fault)).join()
}

/** A process cannot recover without its machine, and a machine recovers with all of its processes. */
async function recover(
  faults: ActiveFaults,
  action: Exclude<Action, FaultAction>,
  name: string,
): Promise<ActionResult> {
  const { layout } = faults
  const given = parseTarget(name, layout)
  requireKnown(layout, action, given)
  const own = processesOf(layout, given)
  const isUndone = (fault: ActiveFault): boolean =>
    ({
      start: remedyFor(fault) !== 'heal',
      resume: fault.kind === 'pause',
      reconnect: fault.kind === 'isolate',
      heal: remedyFor(fault) === 'heal' || !isOfProcess(fault),
    })[action]
  const isNamed = (fault: ActiveFault): boolean => {
    if (nameOf(fault) === given.name || targetsIn(fault).some((one) => one.name === given.name)) return true
    return (
      (action === 'heal' || !isOfProcess(fault)) &&
      processesUnder(layout, fault).some((one) => own.includes(one))
    )
  }
  const isChosen = (fault: ActiveFault) => isUndone(fault) && isNamed(fault)
  const revives = (outer: ActiveFault, inner: ActiveFault) =>
    remedyFor(inner) !== 'heal' &&
    (isPowerLoss(outer.kind) || outer.kind === inner.kind) &&
    processesUnder(layout, outer).includes(nameOf(inner))
  const ended = await faults.end(
    (fault) =>
      isChosen(fault) ||
      (isOfProcess(fault) && faults.list().some((outer) => isChosen(outer) && revives(outer, fault))),
  )
  if (action === 'resume' && ended.length === 0 && faults.wanted().processes.has(name))
    throw new FaultRefused('E_NOT_RUNNING', `cannot resume ${name}`, 'it is down', `skedia start ${name}`)
  const [target = given] = ended.flatMap((one) => ('target' in one && !isOfProcess(one) ? one.target : []))
  return { ...target, changed: ended.length > 0, ended }
}

/** `status` shows such a fault in the row of its process, or among the impairments. */
export function isOfProcess(fault: ActiveFault): boolean {
  return fault.kind === 'impairment' || (fault.kind !== 'split' && fault.target.kind === 'process')
}

/** The action that ends a fault. */
export function remedyFor({ kind }: ActiveFault | FaultRow): 'start' | 'resume' | 'heal' {
  if (kind === 'pause') return 'resume'
  return kind === 'kill' || isPowerLoss(kind) ? 'start' : 'heal'
}

/** The name that `remedyFor` takes. */
export function nameOf(fault: ActiveFault): string {
  if (fault.kind === 'split') return `partition/${fault.number}`
  return targetsIn(fault).find(({ name }) => name !== 'supervisor')?.name ?? 'all'
}

export function rowOf(fault: Exclude<ActiveFault, { kind: 'impairment' }>): FaultRow {
  const uids = targetsIn(fault).flatMap((one) => (one.kind === 'pod' ? [[one.name, one.uid]] : []))
  const row = {
    target: nameOf(fault),
    ...(uids.length > 0 && { podUids: Object.fromEntries(uids) }),
    id: fault.id,
  }
  if (fault.kind !== 'split') return { kind: fault.kind === 'isolate' ? 'cut' : fault.kind, ...row }
  return { kind: 'partition', ...row, groups: fault.groups.map((group) => group.map(({ name }) => name)) }
}

/** Such as `n2 has no power`. */
export function describeRow({ kind, target, groups = [] }: FaultRow): string {
  if (kind === 'partition')
    return `${target} separates ${groups.map((group) => group.join(', ')).join(' | ')}`
  return `${target} ${targetedKinds[kind === 'cut' ? 'isolate' : kind].state}`
}

export function describeActive(fault: ActiveFault): string {
  if (fault.kind === 'impairment') return describeImpairment(fault.impairment)
  const row = rowOf(fault)
  return describeRow(isOfProcess(fault) ? { ...row, target: describeProcess(row.target) } : row)
}

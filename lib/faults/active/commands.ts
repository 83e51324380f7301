/**
 * Translates between the commands and the list of active faults. Commands name targets and not ids, and they
 * keep their released spellings: `skedia cut` and its row in `status` stand for the kind `isolate`.
 */
import { isDefined } from '../../platform/narrowing.ts'
import { type ProcessAction, effectsOfActions, type FaultAction, isFaultAction } from '../actions.ts'
import { faultKinds, type KindOf } from '../fault.ts'
import { describeImpairment } from '../impairments/impairment.ts'
import { FaultRefused } from '../refusal.ts'
import { type ActiveFault, isPowerLoss, processesUnder, faultTargetOf, targetsIn } from './active-fault.ts'
import type { ActiveFaults } from './active-faults.ts'
import {
  describeProcess,
  type FaultTarget,
  type ProcessLayout,
  parseTarget,
  processesOf,
  requireKnown,
} from './fault-target.ts'
import { type GroupNames, parsePartition } from './partition.ts'

interface ActionResult {
  /** The target that the action was applied to. For `start m2`, that can be the machine of m2. */
  readonly name: string
  readonly kind: FaultTarget['kind']
  readonly changed: boolean
  readonly atMs?: number | undefined
  readonly evidence?: string | undefined
  readonly ended?: readonly ActiveFault[]
}

/** A fault in `status -o json`. */
export interface FaultRow {
  readonly kind: Exclude<KindOf<'real-pods'>, 'isolate'> | 'cut'
  /** A partition has a name of its own, such as `partition/1`. */
  readonly target: string
  readonly groups?: GroupNames
  readonly podUids?: Readonly<Record<string, string>>
  /** Absent up to release 0.7.0. */
  readonly id?: number
}

type Recovery = Exclude<ProcessAction, FaultAction>

/** Applies an action to all targets at once. Roles must have been resolved. @throws FaultRefused */
export async function applyAction(
  faults: ActiveFaults,
  action: ProcessAction,
  names: readonly string[],
): Promise<readonly ActionResult[]> {
  if (!isFaultAction(action)) return Promise.all(names.map((name) => recover(faults, action, name)))
  const effect = effectsOfActions[action]
  const targets = names.map((name) => faultTargetOf(faults.layout, effect.kind, name))
  const begun = await faults.begin(targets.map((target) => ({ ...effect, target })))
  return targets.map((target, at) => ({ ...begun[at], ...target, changed: begun[at] !== undefined }))
}

/** Begins a partition. @returns its name, such as `partition/1`, which `heal` takes @throws FaultRefused */
export async function beginPartition(faults: ActiveFaults, names: GroupNames): Promise<string> {
  const begun = await faults.begin([{ kind: 'partition', groups: parsePartition(faults.layout, names) }])
  return begun.map((one) => one && remedyTargetOf(one.fault)).join()
}

async function recover(faults: ActiveFaults, action: Recovery, name: string): Promise<ActionResult> {
  const { layout } = faults
  const given = parseTarget(name, layout)
  requireKnown(layout, action, given)
  const ended = await faults.endSelection((active) => faultsEndedBy(action, given, layout, active))
  if (action === 'resume' && ended.length === 0 && faults.wanted().processes.has(name))
    throw new FaultRefused('E_NOT_RUNNING', `cannot resume ${name}`, 'it is down', `skedia start ${name}`)
  const [target = given] = ended
    .map((one) => ('target' in one && !isOfProcess(one) ? one.target : undefined))
    .filter(isDefined)
  return { ...target, changed: ended.length > 0, ended }
}

/** The faults that each command can end. */
const canEnd: Record<Recovery, (fault: ActiveFault) => boolean> = {
  start: (fault) => remedyFor(fault) !== 'heal',
  resume: (fault) => fault.kind === 'pause',
  reconnect: (fault) => fault.kind === 'isolate',
  heal: (fault) => remedyFor(fault) === 'heal' || !isOfProcess(fault),
}

function faultsEndedBy(
  action: Recovery,
  target: FaultTarget,
  layout: ProcessLayout,
  active: readonly ActiveFault[],
): readonly ActiveFault[] {
  const candidates = active.filter(canEnd[action])
  // 1. The faults that name the target, as `kill m2` does for `start m2`.
  const named = candidates.filter((fault) =>
    [remedyTargetOf(fault), ...targetsIn(fault).map(({ name }) => name)].includes(target.name),
  )
  // 2. The faults that hit the target's processes under another name. A process cannot recover without its
  //    machine, so `start m2` powers n2 on. Only `heal` also ends the faults of a target's parts: `heal n2`
  //    ends a fault of m2's disk.
  const own = processesOf(layout, target)
  const overlapping = candidates
    .filter((fault) => action === 'heal' || !isOfProcess(fault))
    .filter((fault) => processesUnder(layout, fault).some((name) => own.includes(name)))
  // 3. The faults of a recovering machine's processes. Restoring its power starts all of them, and resuming
  //    it resumes the paused ones.
  const outer = [...named, ...overlapping]
  const inner = active
    .filter((fault) => isOfProcess(fault) && canEnd.start(fault))
    .filter((fault) =>
      outer
        .filter(({ kind }) => isPowerLoss(kind) || kind === fault.kind)
        .some((one) => processesUnder(layout, one).includes(remedyTargetOf(fault))),
    )
  return active.filter((fault) => outer.includes(fault) || inner.includes(fault))
}

/**
 * Whether `status` shows the fault in the row of its process or among the impairments, and not in a row of
 * its own.
 */
export function isOfProcess(fault: ActiveFault): boolean {
  return fault.kind === 'impairment' || (fault.kind !== 'partition' && fault.target.kind === 'process')
}

/** The action that ends a fault. */
export function remedyFor({ kind }: ActiveFault | FaultRow): 'start' | 'resume' | 'heal' {
  if (kind === 'pause') return 'resume'
  return kind === 'kill' || isPowerLoss(kind) ? 'start' : 'heal'
}

/** The target with which the action of `remedyFor` ends this fault. */
export function remedyTargetOf(fault: ActiveFault): string {
  if (fault.kind === 'partition') return `partition/${fault.number}`
  return targetsIn(fault).find(({ name }) => name !== 'supervisor')?.name ?? 'all'
}

export function faultRowOf(fault: Exclude<ActiveFault, { kind: 'impairment' }>): FaultRow {
  const uids: [name: string, uid: string][] = []
  for (const one of targetsIn(fault))
    if (one.kind === 'pod' && one.uid !== undefined) uids.push([one.name, one.uid])
  const row = {
    target: remedyTargetOf(fault),
    ...(uids.length > 0 && { podUids: Object.fromEntries(uids) }),
    id: fault.id,
  }
  if (fault.kind !== 'partition') return { kind: fault.kind === 'isolate' ? 'cut' : fault.kind, ...row }
  return { kind: 'partition', ...row, groups: fault.groups.map((group) => group.map(({ name }) => name)) }
}

export function kindOfRow({ kind }: FaultRow): KindOf<'real-pods'> {
  return kind === 'cut' ? 'isolate' : kind
}

/** Such as `n2 has no power`, or `partition/1 separates m1 | rest`. */
export function describeRow(row: FaultRow): string {
  const groups = row.groups?.map((group) => group.join(', ')).join(' | ')
  return [row.target, faultKinds[kindOfRow(row)].state, groups ?? []].flat().join(' ')
}

export function describeActive(fault: ActiveFault): string {
  if (fault.kind === 'impairment') return describeImpairment(fault.impairment)
  const row = faultRowOf(fault)
  return describeRow(isOfProcess(fault) ? { ...row, target: describeProcess(row.target) } : row)
}

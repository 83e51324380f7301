/**
 * Plans `skedia upgrade`. Processes end with their supervisor, so a new supervisor cannot adopt them. Instead
 * it stops each one under the old supervisor and starts its own. The old supervisor keeps serving the API
 * endpoint until it has no processes left, and can take them all back until the commit. Pure.
 *
 *     check ─ back up ─ prepare ─ (release ─ start) for each process ═ commit ═ retire the old supervisor
 */
import type { ProcessKind, ProcessSpec } from '../../definition/cluster-file.ts'
import { type OperationObstacle, requireNoObstacle } from '../obstacles.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import type { ClusterStatus } from '../../supervisor/cluster-status.ts'
import type { ProcessObservation } from '../../supervisor/observation.ts'
import { planReady, processOf } from '../changes/change-step.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import { once, type OperationStep, type Wait, waitFor } from '../step.ts'

export interface UpgradeFacts {
  /** In the order of their upgrade. */
  readonly specs: readonly ProcessSpec[]
  /** Undefined if the old supervisor has exited. */
  readonly old: Pick<ClusterStatus, 'members' | 'processes'> | undefined
  /** Under the new supervisor. */
  readonly processes: readonly ProcessObservation[]
  /** The members, on any machine, whose own status says that they do not follow the leader. */
  readonly unhealthyMembers: readonly string[]
  /**
   * The faults and failed machines that stop those members or this machine's processes. From the first step
   * on, they include the upgrade's own kills.
   */
  readonly obstacles: readonly OperationObstacle[]
}

export type UpgradeStep = OperationStep &
  (
    | { readonly kind: 'back-up' | 'prepare' | 'retire' }
    | { readonly kind: 'release' | 'start' | 'restart' | 'report'; readonly process: string }
  )

/** Kubernetes' version skew policy: servers before their clients. */
const order: readonly ProcessKind[] = [
  'store',
  'apiserver',
  'controller-manager',
  'scheduler',
  'kubelet',
  'proxy',
  'front',
]

/** Leaders go last, so that leadership changes only once. */
export function inUpgradeOrder(
  specs: readonly ProcessSpec[],
  leaders: readonly string[],
): readonly ProcessSpec[] {
  const rank = ({ name, kind }: ProcessSpec) => 2 * order.indexOf(kind) + Number(leaders.includes(name))
  return specs.toSorted((one, other) => rank(one) - rank(other))
}

/** @throws CliError if a process has been stopped or keeps failing */
export function planUpgrade(facts: UpgradeFacts, progress: JournalProgress): UpgradeStep | Wait | undefined {
  if (progress.completed.length === 0) requireNoObstacle('not healthy', facts.obstacles)
  const next =
    (progress.completed.length === 0 ? planHealth(facts) : undefined) ??
    once<UpgradeStep>(progress, { kind: 'back-up', name: 'take a backup' }) ??
    once<UpgradeStep>(progress, { kind: 'prepare', name: 'write the configuration' }) ??
    planMoves(facts, progress)
  if (next) return { ...next, isPreparation: true }
  return once<UpgradeStep>(progress, { kind: 'retire', name: 'stop the previous supervisor' })
}

function planMoves(facts: UpgradeFacts, progress: JournalProgress): UpgradeStep | Wait | undefined {
  for (const { name: process } of facts.specs) {
    const report = once<UpgradeStep>(progress, { kind: 'report', name: `finish ${process}`, process })
    if (report === undefined) continue
    const isReleased = processOf(facts, process)?.view.phase !== 'stopped' || !isUnderOld(facts, process)
    if (isReleased) return planReady(facts, process) ?? report
    return (
      planHealth(facts) ?? { kind: 'release', name: `stop ${process} under the previous supervisor`, process }
    )
  }
  return undefined
}

/** A failure elsewhere must stop the upgrade before it takes down a second process. */
function planHealth(facts: UpgradeFacts): Wait | undefined {
  const unready = facts.specs.map(({ name }) => name).filter((name) => !isReady(facts, name))
  const stopped = unready.filter(
    (name) =>
      processOf(facts, name)?.view.phase === 'stopped' && /^(down|paused)$/.test(stateOf(facts, name) ?? ''),
  )
  const fixes = [{ command: 'skedia status' }]
  if (stopped.length > 0)
    throw new CliError({ code: 'E_UPGRADE', message: `not healthy: ${stopped.join(' ')}`, fixes })
  const names = [...new Set([...facts.unhealthyMembers, ...unready])]
  return names.length > 0
    ? waitFor('all processes to be healthy', { found: `not healthy: ${names.join(' ')}`, fixes })
    : undefined
}

function isReady(facts: UpgradeFacts, name: string): boolean {
  return (
    processOf(facts, name)?.health?.ready ||
    /^(ready|leader|follower|learner)$/.test(stateOf(facts, name) ?? '')
  )
}

function isUnderOld(facts: UpgradeFacts, name: string): boolean {
  return (stateOf(facts, name) ?? 'down') !== 'down'
}

/** The state of a process, as the old supervisor sees it. */
function stateOf({ old }: UpgradeFacts, name: string): string | undefined {
  return (
    old?.members.find((row) => row.name === name)?.role ??
    old?.processes.find((row) => row.name === name)?.state
  )
}

/**
 * Plans a rotation. Pure. With several machines the registry announces the stage, and each runs this plan:
 * the control-plane machines take the stage one at a time, and the workers last. Any control-plane machine
 * then announces the next one, so a rotation outlives the machine that began it.
 */
import { valueAt } from '../../../lib/api/meta/json.ts'
import {
  type ClusterFile,
  isWorker,
  type MachineRecord,
  type ProcessKind,
} from '../../definition/cluster-file.ts'
import { controlPlaneOf } from '../../definition/machine-list.ts'
import {
  hasFinished,
  isUnfinished,
  type RotationGoal,
  type RotationProgress,
  type RotationStage,
  rotationStages,
  type RotationSubject,
} from '../../definition/rotation-goal.ts'
import type { KeyRotation } from '../../state/directory/intent.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import type { Fix } from '../../../lib/component/cli-error.ts'
import { type ChangeStep, type Facts, planReady } from '../changes/change-step.ts'
import { defaultStepTimeoutMs, once, type OperationStep, type Wait, waitFor } from '../step.ts'

export interface RotationFacts extends Pick<Facts, 'cluster' | 'status' | 'processes' | 'reachable'> {
  /** By machine number. */
  readonly others: Readonly<Record<number, RotationProgress | undefined>>
  readonly own: (RotationGoal & RotationProgress) | undefined
  /** An object that the controllers have not yet updated for this machine's stage of the rotation. */
  readonly staleObject: string | undefined
}

export type RotationStep =
  | Extract<ChangeStep, { kind: 'start' | 'restart' }>
  | (OperationStep & { readonly kind: 'install' | 'finish'; readonly goal: RotationGoal })
  | (OperationStep & { readonly kind: 'announce' } & Readonly<
        Record<'from' | 'to', RotationGoal | undefined>
      >)
  | (OperationStep & { readonly kind: 'sign-secrets' | 'pause' })

type Next = RotationStep | Wait | undefined

const usersOf: Readonly<Record<RotationSubject, readonly ProcessKind[]>> = {
  ca: ['apiserver', 'controller-manager', 'scheduler', 'front', 'kubelet', 'proxy'],
  'front-proxy-ca': ['apiserver'],
  'store-ca': ['store', 'apiserver'],
  'peer-ca': ['store'],
  'service-account': ['apiserver', 'controller-manager', 'kubelet'],
  machines: [],
}

/** Store members reload their files, so they restart only at the end, to close old connections. */
const restartedIn: Readonly<Record<RotationStage, readonly ProcessKind[]>> = {
  trust: ['apiserver', 'controller-manager', 'scheduler', 'front', 'proxy'],
  publish: ['kubelet'],
  issue: ['apiserver', 'controller-manager', 'scheduler', 'front', 'proxy'],
  renew: ['kubelet'],
  drop: ['store', 'apiserver', 'controller-manager', 'scheduler', 'front', 'kubelet', 'proxy'],
}

export function planRotation(facts: RotationFacts, intent: KeyRotation, progress: JournalProgress): Next {
  const { cluster, own } = facts
  const announced = cluster.registry?.rotation
  if (isWorker(cluster))
    return announced && !hasFinished(own, announced)
      ? (planTurn(facts, announced, controlPlaneOf(cluster)) ?? planStage(facts, announced, progress))
      : undefined
  const current = announced ?? (isUnfinished(own) ? own : undefined)
  if (current === undefined) {
    const hasTakenPart = own?.id === intent.id || progress.completed.some((name) => name.includes('(drop, '))
    return hasTakenPart ? planObjects(facts) : planMove(facts, { ...intent, stage: 'trust' })
  }
  // A recovery has dropped the announcement from the registry, so announce the stage again.
  if (cluster.registry && announced === undefined) return planMove(facts, current)
  const earlier = controlPlaneOf(cluster).filter(({ number }) => number < (cluster.machine?.number ?? 0))
  const stage = rotationStages[rotationStages.indexOf(current.stage) + 1]
  return (
    (hasFinished(own, current)
      ? undefined
      : (planTurn(facts, current, earlier) ?? planStage(facts, current, progress))) ??
    planTurn(facts, current, otherMachinesOf(cluster)) ??
    planExit(facts, current, progress) ??
    planMove(facts, stage && { ...current, stage })
  )
}

/** Moves the cluster to a stage, or to the end. */
function planMove({ cluster }: RotationFacts, to: RotationGoal | undefined): Next {
  const goal = to && { id: to.id, subjects: to.subjects, stage: to.stage }
  if (cluster.registry === undefined) return goal && installStep(goal)
  const name = goal ? `announce the stage "${goal.stage}"` : 'announce the end'
  return { kind: 'announce', name, from: cluster.registry.rotation, to: goal }
}

/**
 * A step's name includes the rotation's id, because a journal entry can outlast one rotation and take part in
 * the next.
 */
function nameOf({ id, stage }: RotationGoal, step: string): string {
  return `${step} (${stage}, ${id})`
}

function installStep(goal: RotationGoal): RotationStep {
  return { kind: 'install', name: nameOf(goal, 'install the keys'), goal }
}

/**
 * Plans the cluster-wide steps that follow a stage. They run after every machine has finished the stage, and
 * before the next stage begins.
 */
function planExit(facts: RotationFacts, goal: RotationGoal, progress: JournalProgress): Next {
  const { subjects, stage } = goal
  const step = (kind: 'sign-secrets' | 'pause', name: string) =>
    subjects.includes('service-account')
      ? once<RotationStep>(progress, { kind, name: nameOf(goal, name) })
      : undefined
  if (stage === 'renew') return step('pause', 'give pods a minute to read their new tokens')
  return (
    (stage === 'issue' ? step('sign-secrets', 'ask for new tokens in Secrets') : undefined) ??
    planObjects(facts)
  )
}

function planObjects({ staleObject }: RotationFacts): Wait | undefined {
  return staleObject ? waitFor('the controllers', { found: `${staleObject} is not up to date` }) : undefined
}

function planStage(facts: RotationFacts, goal: RotationGoal, progress: JournalProgress): Next {
  const { subjects, stage } = goal
  const install = once(progress, installStep(goal))
  if (install) return install
  const { processes } = facts.cluster
  // Wait until all processes are ready before restarting any. That way only one process is down at a time,
  // and no paused process keeps its old keys.
  for (const { name } of processes) {
    const next = planReady(facts, name)
    if (next) return next
  }
  for (const { name: process, kind } of processes) {
    if (!restartedIn[stage].includes(kind) || !subjects.some((subject) => usersOf[subject].includes(kind)))
      continue
    const restart = once<RotationStep>(progress, {
      kind: 'restart',
      name: nameOf(goal, `restart ${process}`),
      process,
    })
    if (restart) return (kind === 'store' ? planHealthyStore(facts) : undefined) ?? restart
  }
  const behind = facts.processes.find(({ health }) => valueAt(health?.detail, ['hasStaleVolumes']) === true)
  if (behind) return waitFor(`${behind.view.name} to update the volumes of its pods`)
  return { kind: 'finish', name: nameOf(goal, 'record the end of the stage'), goal }
}

function planHealthyStore({ status }: RotationFacts): Wait | undefined {
  const member = status.members.find(({ healthy }) => !healthy)
  return member && waitFor(`${member.name} to be healthy`, { fixes: [{ command: 'skedia member list' }] })
}

/** Waits until these machines have finished the stage. */
function planTurn(
  { status, others, reachable }: RotationFacts,
  goal: RotationGoal,
  machines: readonly MachineRecord[],
): Next {
  const behind = machines.filter(({ number }) => !hasFinished(others[number], goal))
  const lost = behind.find(({ number }) => !reachable.includes(number))
  if (lost) return waitFor(`${lost.address} to be reachable`, { fixes: [removalOf(lost)] })
  const [next] = behind
  if (next === undefined) return undefined
  const problem = status.problems.find(({ code }) => !['operation-unfinished', 'cpu-shortage'].includes(code))
  return waitFor(`${next.address} to finish the stage "${goal.stage}"`, {
    timeoutMs: 3 * defaultStepTimeoutMs,
    found: problem?.message,
    fixes: [{ command: 'skedia status', why: `on ${next.address}` }],
  })
}

export function otherMachinesOf({ registry, machine }: ClusterFile): readonly MachineRecord[] {
  return registry?.machines.filter(({ number }) => number !== machine.number) ?? []
}

export function removalOf({ address }: MachineRecord): Fix {
  return { command: `skedia machine remove ${address}`, why: `if ${address} is permanently lost` }
}

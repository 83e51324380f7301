/** What the plans for a running cluster observe and do, and the parts that they share. Pure. */
import type { ListedMember } from '../../../store/index.ts'
import type { ClusterFile, MachineRecord } from '../../definition/cluster-file.ts'
import type { PlanOptions } from '../../definition/cluster-plan.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import type { ClusterStatus } from '../../supervisor/cluster-status.ts'
import { memberStatusOf, type ProcessObservation } from '../../supervisor/observation.ts'
import { failuresMax } from '../../host/supervised-process.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import { once, type OperationStep, type Wait, waitFor } from '../step.ts'

export interface Facts {
  readonly cluster: ClusterFile
  readonly status: ClusterStatus
  /** The processes of this machine. */
  readonly processes: readonly ProcessObservation[]
  /** From a linearizable read. Empty if the change does not concern members. */
  readonly members: readonly ListedMember[]
  /** The names in this machine's `data/`. */
  readonly data: readonly string[]
  /** The other machines that send heartbeats. */
  readonly reachable: readonly number[]
  /** The supervisor has only just started, so `reachable` may lack machines that run. */
  readonly awaitsHeartbeats: boolean
}

export type ChangeStep = OperationStep &
  (
    | { readonly kind: 'define'; readonly changes: Partial<PlanOptions> }
    | { readonly kind: 'start' | 'restart'; readonly process: string }
    | { readonly kind: 'set-aside'; readonly member: string; readonly directory: string }
    | { readonly kind: 'add-learner'; readonly peerUrl: string }
    | { readonly kind: 'promote' | 'remove-member'; readonly id: string }
    | { readonly kind: 'publish-url'; readonly id: string; readonly peerUrl: string }
    | { readonly kind: 'drain' | 'await-node' | 'delete-node' | 'clean-node'; readonly node: string }
    | { readonly kind: 'register' | 'unregister'; readonly machine: MachineRecord }
    | { readonly kind: 'send-registry' | 'create-network' | 'issue-certificates' }
  )

/**
 * The next step of a plan. It is undefined if there is nothing to do, so that a plan can be written as a
 * chain of `??`.
 */
export type Next = ChangeStep | Wait | undefined

export function processOf(
  { processes }: Pick<Facts, 'processes'>,
  name: string,
): ProcessObservation | undefined {
  return processes.find(({ view }) => view.name === name)
}

/**
 * Starts a process and waits until it is ready; a member must also know the leader. One that the user has
 * killed stays down. @throws CliError if it keeps failing
 */
export function planReady(
  facts: Pick<Facts, 'processes'>,
  name: string,
): Extract<Next, { kind: 'start' | 'restart' | 'wait' }> | undefined {
  const one = processOf(facts, name)
  if (one === undefined) return undefined
  const { view, health, lastError } = one
  if (health?.ready && (view.kind !== 'store' || memberStatusOf(one)?.leaderId)) return undefined
  if (view.phase === 'stopped') return { kind: 'start', name: `start ${name}`, process: name }
  const remedy = view.phase === 'down' || view.isPaused ? 'start' : one.isCut ? 'heal' : 'logs'
  const fixes = [{ command: `skedia ${remedy} ${name}` }]
  if (view.phase === 'waiting' && view.failuresInRow >= failuresMax)
    throw new CliError({
      code: 'E_COMPONENT',
      message: `${name} keeps failing`,
      found: lastError ?? view.lastExit,
      fixes,
    })
  return waitFor(`${name} to become ready`, { found: lastError, fixes })
}

/** Restarts each process once, one at a time, except those that the user has killed or paused. */
export function planRestarts(facts: Facts, progress: JournalProgress, names: readonly string[]): Next {
  for (const process of names) {
    const { view, isCut } = processOf(facts, process) ?? {}
    if (view === undefined || view.isPaused || view.phase === 'down') continue
    const next =
      once<ChangeStep>(progress, { kind: 'restart', name: `restart ${process}`, process }) ??
      (isCut ? undefined : planReady(facts, process))
    if (next) return next
  }
  return undefined
}

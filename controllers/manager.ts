/**
 * The controller-manager. It competes for the Lease and runs all controllers while it leads.
 *
 *   standby ── elected ──► sync new caches, start controllers ── Lease lost or closed ──► stop ──► standby
 *
 * Caches and expectations are never reused across terms, so a manager that was paused during another's term
 * cannot act on stale state.
 */
import { defaultFeatures } from '../api/features.ts'
import { runLeaderElection } from '../client/index.ts'
import { messageOf } from '../platform/assert.ts'
import type { Component } from '../platform/platform.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { resolveAlias } from './aliases.ts'
import { controllers } from './catalog.ts'
import { createContext } from './framework/context.ts'
import type { Controller, ControllerManagerConfig, ControllerPlatform } from './framework/controller.ts'
import { poolsOf } from './node-ipam.ts'

/** The Lease in kube-system. */
export const leaseName = 'kube-controller-manager'

export interface ControllerManagerStatus {
  readonly leading: boolean
  /** The last observed leader. */
  readonly leader: string | undefined
  /** True once this term's caches have synced and the controllers have started. */
  readonly running: boolean
  readonly controllers: readonly string[]
}

export interface ControllerManager extends Component {
  isLeading(): boolean
  status(): ControllerManagerStatus
}

/** Applies `--controllers`: `*` enables all, and `-name` disables one. @throws on an unknown name */
export function chooseControllers(
  all: readonly Controller[],
  names: readonly string[] | undefined,
): readonly Controller[] {
  const known = new Set(all.map(({ name }) => name))
  const wanted = (names ?? ['*']).map((name) => resolveAlias(name, known))
  for (const name of wanted) {
    if (name === '*' || known.has(name.replace(/^-/, ''))) continue
    throw new Error(`unknown controller "${name}"; known are: ${[...known].sort().join(', ')}`)
  }
  return all.filter(({ name }) => {
    if (wanted.includes(`-${name}`)) return false
    return wanted.includes(name) || wanted.includes('*')
  })
}

/** Starts a manager. It is a standby when the promise resolves. */
export async function startControllerManager(
  platform: ControllerPlatform,
  config: ControllerManagerConfig,
): Promise<ControllerManager> {
  const { features = defaultFeatures, cloudControllers = [] } = config
  const chosen = chooseControllers([...controllers, ...cloudControllers], config.controllers).filter(
    ({ gate }) => gate === undefined || features.gates[gate],
  )
  poolsOf(config) // validate the cluster CIDR at startup instead of on election
  let isRunning = false
  const lead = async (signal: AbortSignal): Promise<void> => {
    await runTerm(platform, config, { chosen, signal, onRunning: () => (isRunning = true) })
    isRunning = false
  }
  const { client, identity, leaderElection: timings } = config
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const election = config.isOnlyReplica
    ? { isLeading: () => !tasks.isClosed, holder: () => identity, close: () => tasks.close() }
    : runLeaderElection(platform, { client, leaseName, identity, timings, onStartedLeading: lead })
  if (config.isOnlyReplica) tasks.run('controllers', lead)
  return {
    isLeading: () => election.isLeading(),
    status: () => ({
      leading: election.isLeading(),
      leader: election.holder(),
      running: isRunning,
      controllers: chosen.map(({ name }) => name),
    }),
    close: () => election.close(),
  }
}

/** Runs one leadership term. Resolves when `signal` has aborted and all tasks have ended. */
async function runTerm(
  platform: ControllerPlatform,
  config: ControllerManagerConfig,
  term: { chosen: readonly Controller[]; signal: AbortSignal; onRunning: () => void },
): Promise<void> {
  const tasks = new TaskGroup((error, name) => {
    platform.log.error('a controller task failed', { task: name, error: messageOf(error) })
    platform.fatal(error)
  })
  const running = createContext(platform, config, tasks)
  const ended = new Promise<void>((resolve) => {
    if (term.signal.aborted) resolve()
    term.signal.addEventListener('abort', () => resolve(), { once: true })
  })
  try {
    for (const controller of term.chosen) controller.start(running.contextOf(controller.name))
    const started = running.start().then(term.onRunning)
    // A term can end before its caches have synced, in which case startup rejects with the abort reason.
    started.catch((error: unknown) => {
      if (!tasks.isClosed) platform.fatal(error instanceof Error ? error : new Error(String(error)))
    })
    await ended
  } finally {
    // A worker can take long to end, and a former leader must not write its queued events meanwhile.
    await Promise.all([tasks.close(), running.close()])
  }
}

/**
 * The controller manager: contends for the Lease, and runs every controller while it leads.
 *
 *   standby ── wins ──► fresh caches, wait for them, start all ── loses or closes ──► stop all ──► standby
 *
 * Each term starts from nothing: caches and expectations of an earlier term are never used again, so a
 * manager that was paused through someone else's term cannot act on what it remembers.
 */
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
  /** Who leads, as last seen. */
  readonly leader: string | undefined
  /** True once the caches of this term are filled and the controllers run. */
  readonly running: boolean
  readonly controllers: readonly string[]
}

export interface ControllerManager extends Component {
  isLeading(): boolean
  status(): ControllerManagerStatus
}

/** The controllers that `names` choose; `*` is all, `-name` leaves one out. @throws on an unknown name */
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

/** Starts a manager; it serves (stands by) when the promise resolves. */
export async function startControllerManager(
  platform: ControllerPlatform,
  config: ControllerManagerConfig,
): Promise<ControllerManager> {
  const chosen = chooseControllers([...controllers, ...(config.cloudControllers ?? [])], config.controllers)
  poolsOf(config) // a wrong cluster CIDR is refused now, not when the lead is won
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

/** One term of leadership: resolves when `signal` has aborted and everything has ended. */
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
    // A term may end before its caches are filled; the start then rejects with the group's end.
    started.catch((error: unknown) => {
      if (!tasks.isClosed) platform.fatal(error instanceof Error ? error : new Error(String(error)))
    })
    await ended
  } finally {
    await tasks.close()
    await running.close()
  }
}

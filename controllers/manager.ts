/**
 * The controller-manager. It competes for the Lease and runs all controllers while it leads.
 *
 *   standby ── elected ──► sync new caches, start controllers ── Lease lost or closed ──► stop ──► standby
 *
 * Caches and expectations are never reused across terms, so a manager that was paused during another's term
 * cannot act on stale state.
 */
import { defaultFeatures } from '../api/features.ts'
import { runLeaderElection, soleTerm, type LeaderTerm } from '../client/index.ts'
import { messageOf } from '../platform/assert.ts'
import type { Component } from '../platform/platform.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { resolveAlias } from './aliases.ts'
import { controllers } from './catalog.ts'
import { createContext, type RunningContext } from './framework/context.ts'
import type { Controller, ControllerManagerConfig, ControllerPlatform } from './framework/controller.ts'
import { poolsOf } from './node-ipam.ts'

/** The Lease in kube-system. */
export const leaseName = 'kube-controller-manager'

/** With this share of its controllers stalled, as when pods cannot be listed, a leader gives up the Lease. */
const stalledShareMax = 1 / 3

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
  /** Why some or all controllers cannot work although the process runs, if they cannot. */
  stall(): string | undefined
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
  const outside = cloudControllers.map((controller) => ({ ...controller, callsOutside: true }))
  const chosen = chooseControllers([...controllers, ...outside], config.controllers).filter(
    ({ gate }) => gate === undefined || features.gates[gate],
  )
  poolsOf(config) // validate the cluster CIDR at startup instead of on election
  let running: RunningContext | undefined
  const lead = async (term: LeaderTerm): Promise<void> => {
    await runTerm(platform, config, { chosen, term, onContext: (context) => (running = context) })
    running = undefined
  }
  const { client, identity, leaderElection: settings } = config
  const tasks = new TaskGroup((error) => platform.fatal(error))
  // A new term restarts the controllers that do work, and cures nothing if the stored data is at fault.
  const obstacle = (): string | undefined => {
    const stalls = [...(running?.stalls().values() ?? [])]
    return stalls.length >= chosen.length * stalledShareMax ? stalls[0] : undefined
  }
  const election = config.isOnlyReplica
    ? {
        isLeading: () => !tasks.isClosed,
        holder: () => identity,
        stall: () => undefined,
        close: () => tasks.close(),
      }
    : runLeaderElection(platform, { client, leaseName, identity, settings, obstacle, onStartedLeading: lead })
  if (config.isOnlyReplica) tasks.run('controllers', (signal) => lead(soleTerm(signal)))
  return {
    isLeading: () => election.isLeading(),
    stall: () => election.stall() ?? describeStalls(running?.stalls()),
    status: () => ({
      leading: election.isLeading(),
      leader: election.holder(),
      running: running?.hasStarted() ?? false,
      controllers: chosen.map(({ name }) => name),
    }),
    close: () => election.close(),
  }
}

function describeStalls(stalls: ReadonlyMap<string, string> | undefined): string | undefined {
  const [first, ...more] = stalls ?? []
  return first && `${first[0]}${more.length > 0 ? ` and ${more.length} more` : ''} ${first[1]}`
}

/** Runs one leadership term. Resolves when its signal has aborted and all tasks have ended. */
async function runTerm(
  platform: ControllerPlatform,
  config: ControllerManagerConfig,
  {
    chosen,
    term,
    onContext,
  }: { chosen: readonly Controller[]; term: LeaderTerm; onContext: (context: RunningContext) => void },
): Promise<void> {
  const tasks = new TaskGroup((error, name) => {
    platform.log.error('a controller task failed', { task: name, error: messageOf(error) })
    platform.fatal(error)
  })
  const running = createContext(platform, config, tasks, term)
  onContext(running)
  const ended = new Promise<void>((resolve) => {
    if (term.signal.aborted) resolve()
    term.signal.addEventListener('abort', () => resolve(), { once: true })
  })
  try {
    for (const controller of chosen) controller.start(running.contextOf(controller))
    const started = running.start().then(() => term.started())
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

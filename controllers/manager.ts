/** The controller-manager. It competes for the Lease, and runs all controllers while it leads. */
import { defaultFeatures } from '../lib/api/features.ts'
import { type NextTerm, runReplica } from '../lib/client/index.ts'
import type { Component } from '../lib/platform/platform.ts'
import { resolveAlias } from './aliases.ts'
import { controllers } from './catalog.ts'
import { createContext, type RunningContext } from './framework/context.ts'
import type {
  ControllerDefinition,
  ControllerManagerConfig,
  ControllerPlatform,
} from './framework/controller.ts'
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
  /** Why some or all controllers cannot work although the process runs. Undefined if all can. */
  stall(): string | undefined
  /** The deletions that wait because a kind cannot be read. */
  waits(): readonly string[]
  status(): ControllerManagerStatus
}

/** Applies `--controllers`: `*` enables all, and `-name` disables one. @throws on an unknown name */
export function chooseControllers(
  all: readonly ControllerDefinition[],
  names: readonly string[] | undefined,
): readonly ControllerDefinition[] {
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
  let latest: { readonly term: NextTerm; readonly context: RunningContext } | undefined
  const serve = (term: NextTerm): Promise<void> => {
    const context = createContext(platform, config, term)
    latest = { term, context }
    term.tasks.signal.addEventListener('abort', () => (latest = undefined), { once: true })
    for (const controller of chosen) controller.start(context.setupOf(controller))
    return context.start()
  }
  const running = (): RunningContext | undefined => (latest?.term.hasBegun ? latest.context : undefined)
  const { client, identity, leaderElection: settings, isOnlyReplica: isAlone } = config
  // Resign only if many controllers are stalled. A new term also restarts the controllers that work, and does
  // not help if the stored data is at fault.
  const obstacle = (): string | undefined => {
    const stalls = [...(running()?.stalls('broken').values() ?? [])]
    return stalls.length >= chosen.length * stalledShareMax ? stalls[0] : undefined
  }
  const election = runReplica(platform, { client, leaseName, identity, settings, isAlone, obstacle, serve })
  return {
    isLeading: () => election.isLeading(),
    stall: () => election.stall() ?? describeStalls(running()?.stalls()),
    waits: () => running()?.waits() ?? [],
    status: () => ({
      leading: election.isLeading(),
      leader: election.holder(),
      running: running()?.hasStarted() ?? false,
      controllers: chosen.map(({ name }) => name),
    }),
    close: () => election.close(),
  }
}

function describeStalls(stalls: ReadonlyMap<string, string> | undefined): string | undefined {
  const byCause = new Map<string, readonly string[]>()
  for (const [name, cause] of stalls ?? []) byCause.set(cause, [...(byCause.get(cause) ?? []), name])
  return [...byCause].map(([cause, names]) => `${names.join(', ')} ${cause}`).join('; ') || undefined
}

/**
 * Runs one scenario of the layer `store` or `plane`, from empty disks to a verdict:
 *
 *     start ── clients and faults ──┬── recovery ── last reads ── final fault (store) ─┬── history check
 *                                   └ faultsEndMs                 convergence (plane)  │
 *     the oracles check every event, and the first violation ends the run ─────────────┘
 */
import type { Nemesis } from '../../../lib/faults/nemesis.ts'
import { unreachable } from '../../../lib/platform/assert.ts'
import type { Clock } from '../../../lib/platform/clock.ts'
import type { StoreClient } from '../../../store/client/index.ts'
import { checkHistory } from '../../checkers/check-history.ts'
import { mergeVerdicts, verdictOf } from '../../checkers/verdict.ts'
import { StoreWorkload } from '../../history/workload.ts'
import type { LayerRunOptions, SimResult } from '../layers/layer.ts'
import type { Plane } from '../layers/plane/plane.ts'
import type { SimScenario } from '../scenarios/scenario.ts'
import { type Observations, Simulation } from './simulation.ts'
import { BackupClient } from '../layers/store/backup-client.ts'
import { SimStoreCluster } from '../layers/store/cluster.ts'
import { ElectionClient } from '../layers/store/election-client.ts'
import { playEnding } from '../layers/store/endings.ts'
import { FeatureClient } from '../layers/store/feature-client.ts'
import { throughGateway } from '../layers/store/gateway-network.ts'
import { keepLease } from '../layers/store/lease-keeper.ts'
import { contendForLock } from '../layers/store/lock-client.ts'
import { StoreOperator } from '../layers/store/operator.ts'
import { checkRetention } from '../layers/store/retention-client.ts'
import { TokenClient } from '../layers/store/token-client.ts'
import { createNemesis } from '../faults/sim-target.ts'

const firstCheckMs = 750
const recoverWithinMs = 30_000

export interface ScenarioRunOptions extends LayerRunOptions {
  /** An additional client. Any error that it throws is a violation. */
  readonly task?: (context: { readonly store: StoreClient; readonly clock: Clock }) => Promise<void>
  readonly trace?: Simulation['trace']
}

interface Parts {
  readonly simulation: Simulation
  readonly store: SimStoreCluster
  /** The simulated administrator, who adds and removes members, for example. */
  readonly operator: StoreOperator
  /** Injects the faults of the schedule. */
  readonly nemesis: Nemesis
  /** The clients whose history is recorded and checked. */
  readonly workload: StoreWorkload
  /** The Kubernetes components. Undefined if the store runs alone. */
  readonly plane: Plane | undefined
}

export async function runScenario(
  scenario: SimScenario,
  options: ScenarioRunOptions = {},
): Promise<SimResult<SimScenario>> {
  const parts = await assemble(scenario, options)
  const { simulation } = parts
  const playing = play(scenario, parts, options)
  // Check the history at doubling intervals, to stop early after a violation.
  for (let atMs = firstCheckMs; atMs <= scenario.settings.faultsEndMs; atMs *= 2) {
    simulation.outside.clock.setTimer(atMs, () => {
      if (evaluate(scenario, parts).verdict?.result === 'violated') simulation.world.loop.stop()
    })
  }
  await simulation.run(playing, options)
  return simulation.resultOf(scenario, evaluate(scenario, parts))
}

async function assemble(scenario: SimScenario, { task, trace }: ScenarioRunOptions): Promise<Parts> {
  const { seed, settings } = scenario
  const simulation = new Simulation(BigInt(seed), settings.faultsEndMs)
  const { outside } = simulation
  simulation.trace = trace
  if (settings.hasSmallLimits) simulation.drawLimits()
  const store = new SimStoreCluster(simulation, settings)
  const operator = new StoreOperator(simulation, store)
  // Loaded on demand, because loading takes as long as dozens of store runs.
  const plane =
    scenario.scope === 'plane'
      ? (await import('../layers/plane/plane.ts')).planeOnMembers(
          simulation,
          store,
          scenario,
          () => nemesis.injections,
        )
      : undefined
  const nemesis: Nemesis = createNemesis({ simulation, store, operator, watchGates: plane?.watchGates })
  const workload = new StoreWorkload({
    ...settings,
    ...(settings.extraClients === 'retention' && { compactEveryMs: undefined }),
    ...(settings.reads === 'serializable' && { readEveryMs: 100 }),
    clock: outside.clock,
    random: outside.random.fork('workload'),
    members: store.names,
    connect: ({ member }) =>
      member === undefined ? store.nativeClient(outside) : store.etcdClient(outside, [member]),
    isShared: plane !== undefined || task !== undefined || settings.extraClients !== undefined,
    // With a longer timeout, clients would block through each fault and not test its effects.
    timeoutMs: 500,
  })
  store.onJoin((name) => workload.addMember(name))
  return { simulation, store, operator, nemesis, workload, plane }
}

async function play(scenario: SimScenario, parts: Parts, { task }: ScenarioRunOptions): Promise<void> {
  const { simulation, store, operator, nemesis, workload, plane } = parts
  const { faultsEndMs, clients, clientsUntilMs } = scenario.settings
  store.start()
  plane?.start(faultsEndMs)
  workload.start()
  // Each member already has a witness, which is a client that watches through that member. Add a witness that
  // uses any member.
  workload.addMember(undefined)
  simulation.background('leases', keepLease(simulation, store, clockRateMaxOf(scenario)))
  await Promise.all([
    ...startExtraClients(scenario, parts),
    nemesis.run(scenario.schedule, { endMs: faultsEndMs }),
    task?.({ store: store.nativeClient(simulation.outside), clock: simulation.outside.clock }),
  ])
  await simulation.eventually("the responses to the operator's requests", recoverWithinMs, () =>
    operator.isIdle ? undefined : 'one is pending',
  )
  // Require a few more commits, so that all pending entries are resolved and some requests succeed. If the
  // recorded clients may have stopped, writes are rare, so require only one.
  const index = store.commitIndex + (clients > 0 && clientsUntilMs === undefined ? 8 : 1)
  await simulation.eventually('the recovery of the store', recoverWithinMs, () => store.findLag(index))
  await workload.finish({ timeoutMs: recoverWithinMs, members: store.names })
  await (scenario.scope === 'store' ? playEnding(scenario.settings.ending, parts) : plane?.settle())
}

/** Starts two clients of the kind `extraClients`, so that they race. */
function startExtraClients(scenario: SimScenario, parts: Parts): readonly Promise<void>[] {
  const { extraClients, faultsEndMs: untilMs } = scenario.settings
  const { simulation, store } = parts
  const { outside } = simulation
  if (extraClients === undefined) return []
  return [0, 1].map((index) => {
    const random = outside.random.fork(`extra client ${index}`)
    const useFeatures = (client: StoreClient) => new FeatureClient(simulation, client, random).run(untilMs)
    switch (extraClients) {
      case 'locks':
        return contendForLock(parts, random, untilMs)
      case 'elections':
        return new ElectionClient(simulation, store, random).run(untilMs)
      case 'backups':
        return new BackupClient(simulation, store, random).run(untilMs)
      case 'tokens':
        return new TokenClient(simulation, store, random, `user${index}`).run(untilMs)
      case 'retention':
        return checkRetention(simulation, store, { random, untilMs, clockRateMax: clockRateMaxOf(scenario) })
      case 'gateway':
        return useFeatures(store.etcdClient({ ...outside, network: throughGateway(outside) }, store.names))
      case 'features':
        return useFeatures(index === 0 ? store.nativeClient(outside) : store.etcdClient(outside, store.names))
      default:
        return unreachable(extraClients)
    }
  })
}

function evaluate(scenario: SimScenario, { store, nemesis, workload }: Parts): Observations {
  const history = workload.history()
  const { reads } = scenario.settings
  const checkOptions = {
    isTimeVirtual: true,
    clockRateMax: clockRateMaxOf(scenario),
    ...(reads && { reads }),
  }
  const injections = nemesis.injections
  // A run in which no fault was injected is inconclusive.
  const inconclusiveReasons = injections.length === 0 ? ['no fault had a target'] : []
  return {
    subject:
      scenario.scope === 'store'
        ? `${scenario.settings.members} simulated members`
        : 'the simulated control plane',
    history,
    checkOptions,
    injections,
    samples: store.observer.samples,
    verdict: mergeVerdicts([verdictOf([], inconclusiveReasons), checkHistory(history, checkOptions)]),
  }
}

function clockRateMaxOf({ schedule }: SimScenario): number {
  return Math.max(1, ...schedule.map((fault) => (fault.kind === 'clock-drift' ? fault.ratePercent / 100 : 1)))
}

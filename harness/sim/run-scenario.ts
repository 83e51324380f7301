/**
 * Runs one scenario, from empty disks to a verdict:
 *
 *     start ── clients and faults ──┬── recovery ── last reads ── final fault (store) ─┬── history check
 *                                   └ faultsEndMs                 convergence (plane)  │
 *     the oracles check every event, and the first violation ends the run ─────────────┘
 */
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { checkHistory } from '../checkers/check-history.ts'
import { mergeVerdicts, verdictOf } from '../checkers/verdict.ts'
import type { Run } from '../history/run.ts'
import { Workload } from '../history/workload.ts'
import { Nemesis } from './faults/nemesis.ts'
import type { Plane } from './plane/plane.ts'
import type { Scenario } from './scenario.ts'
import { Simulation } from './simulation.ts'
import { StoreCluster } from './store/cluster.ts'
import { playEnding } from './store/endings.ts'
import { keepLease } from './store/lease-keeper.ts'
import { Operator } from './store/operator.ts'

const firstCheckMs = 750
const recoverWithinMs = 30_000
/** Every wait has a shorter deadline of its own; this one is for a task that never ends. */
const endWithinMs = 600_000

export interface RunOptions {
  /** An additional client. Any error that it throws is a violation. */
  readonly task?: (context: { readonly store: StoreClient; readonly clock: Clock }) => Promise<void>
  /** Receives a function that fails this run, for unhandled rejections. */
  readonly onStart?: (fail: (error: unknown) => void) => void
  /** Stops the run at this time and checks the history so far. */
  readonly untilMs?: number | undefined
}

export interface SimResult {
  readonly run: Run & { readonly scenario: Scenario }
  /** A digest of all events and all bytes sent: equal for two runs of one scenario. */
  readonly traceHash: string
  readonly events: number
  readonly virtualMs: number
}

interface Parts {
  readonly simulation: Simulation
  readonly store: StoreCluster
  readonly operator: Operator
  readonly nemesis: Nemesis
  readonly workload: Workload
  readonly plane: Plane | undefined
}

export async function runScenario(scenario: Scenario, options: RunOptions = {}): Promise<SimResult> {
  const parts = await assemble(scenario, options)
  const { simulation } = parts
  const { world } = simulation
  options.onStart?.((error) =>
    world.violate(`unhandled rejection: ${error instanceof Error ? error.stack : messageOf(error)}`),
  )
  const endMs = scenario.settings.faultsEndMs + endWithinMs
  simulation.outside.clock.setTimer(endMs, () => simulation.violate('liveness', 'the run did not end'))
  simulation.background(
    'client',
    play(scenario, parts, options).then(() => world.loop.stop()),
  )
  // Check periodically, to stop early after a violation.
  for (let atMs = firstCheckMs; atMs <= scenario.settings.faultsEndMs; atMs *= 2) {
    simulation.outside.clock.setTimer(atMs, () => {
      if (evaluate(scenario, parts).verdict.result === 'violated') world.loop.stop()
    })
  }
  await world.run(options.untilMs ?? endMs).catch((error: unknown) => world.violate(messageOf(error)))
  return {
    run: evaluate(scenario, parts),
    traceHash: world.loop.traceHash,
    events: world.loop.eventCount,
    virtualMs: Math.round(world.nowMs),
  }
}

async function assemble({ scope, seed, settings }: Scenario, { task }: RunOptions): Promise<Parts> {
  const simulation = new Simulation(BigInt(seed))
  const { outside } = simulation
  const store = new StoreCluster(simulation, settings)
  const operator = new Operator(simulation, store)
  // Loaded on demand, because loading takes as long as dozens of store runs.
  const plane =
    scope === 'plane' ? new (await import('./plane/plane.ts')).Plane(simulation, store) : undefined
  const nemesis = new Nemesis({ simulation, store, operator, watchGates: plane?.watchGates ?? new Map() })
  const workload = new Workload({
    ...settings,
    clock: outside.clock,
    random: outside.random.fork('workload'),
    members: store.names,
    connect: ({ member }) =>
      member === undefined ? store.nativeClient(outside) : store.etcdClient(outside, [member]),
    isShared: plane !== undefined || task !== undefined,
    // With a longer timeout, clients would block through each fault and not test its effects.
    timeoutMs: 500,
  })
  store.onJoin((name) => workload.addMember(name))
  return { simulation, store, operator, nemesis, workload, plane }
}

async function play(scenario: Scenario, parts: Parts, { task }: RunOptions): Promise<void> {
  const { simulation, store, operator, nemesis, workload, plane } = parts
  const { faultsEndMs, ending } = scenario.settings
  store.start()
  plane?.start(faultsEndMs)
  workload.start()
  simulation.background('leases', keepLease(simulation, store, clockRateMaxOf(scenario)))
  await Promise.all([
    nemesis.run(scenario.schedule, faultsEndMs),
    task?.({ store: store.nativeClient(simulation.outside), clock: simulation.outside.clock }),
  ])
  await simulation.eventually("the responses to the operator's requests", recoverWithinMs, () =>
    operator.isIdle ? undefined : 'one is pending',
  )
  // Require a few more commits, so that all pending entries are resolved and some requests succeed.
  const index = store.commitIndex + (scenario.settings.clients > 0 ? 8 : 1)
  await simulation.eventually('the recovery of the store', recoverWithinMs, () => store.findLag(index))
  await workload.finish({ timeoutMs: recoverWithinMs, members: store.names })
  await (plane ? plane.settle() : playEnding(ending, parts))
}

function evaluate(scenario: Scenario, { simulation, store, nemesis, workload }: Parts): SimResult['run'] {
  const { scope, seed, settings } = scenario
  const history = workload.history()
  const checkOptions = { isTimeVirtual: true, clockRateMax: clockRateMaxOf(scenario) }
  const { strikes } = nemesis
  const doubts = strikes.length === 0 ? ['no fault had a target'] : []
  return {
    title: `${scope === 'store' ? `${settings.members} simulated members` : 'the simulated control plane'}, seed ${seed}`,
    command: `npm run sim -- ${scope === 'store' ? '--store ' : ''}--seeds 1 --base ${seed}`,
    scenario,
    history,
    checkOptions,
    strikes,
    samples: store.samples,
    verdict: mergeVerdicts([verdictOf(simulation.violations, doubts), checkHistory(history, checkOptions)]),
    log: simulation.world.logLines,
  }
}

function clockRateMaxOf({ schedule }: Scenario): number {
  return Math.max(1, ...schedule.map((fault) => (fault.kind === 'clock-drift' ? fault.ratePercent / 100 : 1)))
}

/**
 * The control plane with its default timing, during one failure of `matrix.ts` that lasts two minutes. Each
 * kind of work of the progress probe must succeed within a bound: before, during and after the failure.
 */
import {
  createSimNodeHost,
  type Placement,
  startSimControllers,
  startSimKubelet,
  startSimScheduler,
} from '../../../cluster/simulated/components.ts'
import { ProgressProbe } from '../../../faults/progress/progress-probe.ts'
import { describeGap, type ProgressKind } from '../../../faults/progress/progress-record.ts'
import { defined } from '../../../platform/assert.ts'
import type { Component } from '../../../platform/platform.ts'
import { seededRandom } from '../../../platform/random.ts'
import type { Schedule } from '../../../faults/fault.ts'
import { addApiservers } from '../api/apiservers.ts'
import { createNemesis } from '../faults/sim-target.ts'
import type { BaseScenario, Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { planeNames } from '../scenario.ts'
import { checkScenario } from '../scenario-rules.ts'
import { Simulation } from '../simulation.ts'
import { Slot } from '../slot.ts'
import { StoreCluster } from '../store/cluster.ts'
import { failures, firstLeaders } from './matrix.ts'
import { simProbeClient } from './probe-client.ts'

const boundMs = 5000
const standbysStartMs = 3000
const probesStartMs = 5000
const failureMs = 120_000
/**
 * The probe works about once a second for this long after the failure begins or ends. At other times it works
 * every ten seconds, which saves CPU time.
 */
const transitionMs = 3000
/** Each list has its own probe, so that the others keep causing traffic while one is stalled. */
const probed: readonly (readonly ProgressKind[])[] = [['write'], ['write', 'watch'], ['scale'], ['bind']]
const controllers = [
  'deployment-controller',
  'replicaset-controller',
  'node-lifecycle-controller',
  'serviceaccount-controller',
  'root-ca-certificate-publisher-controller',
]

export const progressLayer: Layer = {
  scenarioOf: (seed) => {
    // Multiplying by a prime makes consecutive seeds choose unrelated failures. Any `failures.length`
    // consecutive seeds still choose each failure once.
    const failure = defined(failures.at(Number((seed * 1009n) % BigInt(failures.length))), 'failure')
    const atMs = probesStartMs + 1000 + seededRandom(seed).int(2000)
    const schedule = failure.map((fault) => ({ ...fault, atMs, durationMs: failureMs }))
    return { scope: 'progress', seed: String(seed), schedule }
  },
  parse: (value) => {
    checkScenario(value, ['progress'], {})
    return value as BaseScenario // unsafe: every field was checked above
  },
  run,
  simplerThan: () => [],
  shrinkRunsMax: 4,
  describe: () => [],
}

async function run(scenario: BaseScenario, options: LayerRunOptions): Promise<SimResult> {
  const { schedule } = scenario
  const endMs = Math.max(probesStartMs, ...transitionsOf(schedule))
  const simulation = new Simulation(BigInt(scenario.seed), endMs)
  const nemesis = createNemesis({ simulation, store: startCluster(simulation) })
  await simulation.run(
    Promise.all([
      nemesis.run(schedule, { endMs }),
      ...probed.map((kinds) => requireProgress(simulation, schedule, kinds)),
    ]),
    options,
  )
  return simulation.resultOf(scenario, {
    subject: 'the simulated control plane',
    strikes: nemesis.injections,
  })
}

function transitionsOf(schedule: Schedule): readonly number[] {
  return schedule.flatMap(({ atMs, durationMs }) => [atMs, atMs + durationMs])
}

async function requireProgress(
  simulation: Simulation,
  schedule: Schedule,
  kinds: readonly ProgressKind[],
): Promise<void> {
  const { world, outside } = simulation
  const random = world.random.fork(`progress ${kinds}`)
  const transitionsMs = transitionsOf(schedule)
  const probe = new ProgressProbe(outside, {
    connect: () => simProbeClient(outside),
    connections: 1,
    kinds,
    isOnDemand: true,
  })
  await simulation.sleep(probesStartMs)
  await probe.start()
  let longestMs = 0
  for (;;) {
    const startMs = world.nowMs
    const stalled = await probe.awaitProgress(startMs, boundMs)
    if (stalled.length > 0) return simulation.violate('progress', stalled.map(describeGap).join(', '))
    if (probe.lostWrites > 0) return simulation.violate('progress', 'an acknowledged write was lost')
    longestMs = Math.max(longestMs, world.nowMs - startMs)
    const aheadMs = transitionsMs.map((atMs) => atMs - world.nowMs).filter((ms) => ms > -transitionMs)
    if (aheadMs.length === 0) break
    await simulation.sleep(random.int(1200) + Math.max(0, Math.min(2 * boundMs, Math.min(...aheadMs) - 500)))
  }
  world.log('outside', 'info', `${kinds} took at most ${Math.round(longestMs)} ms`)
}

export function startCluster(simulation: Simulation): StoreCluster {
  const { world, slots, outside } = simulation
  const { apiservers, controllerManagers, schedulers } = planeNames
  const store = new StoreCluster(simulation, {
    members: 3,
    tuning: {},
    syncUs: 2000,
    checkpointMs: 10,
    clients: 0,
    pauseMs: 0,
    compactEveryMs: 0,
    faultsEndMs: 0,
    ending: 'dead leader',
    isUnprobed: true,
  })
  addApiservers(simulation, ({ name, platform }) => ({
    store: name === apiservers[0] ? store.nativeClient(platform) : store.etcdClient(platform, store.names),
  }))
  store.start()
  for (const name of apiservers) slots.get(name)?.start()
  const add = (name: string, begin: (placement: Placement) => Promise<Component>): void => {
    const start = ({ platform }: Pick<Placement, 'platform'>) =>
      begin({ platform, name, apiservers, leaderElection: {} })
    const slot = new Slot(world, { name, start, isExpected: () => false })
    slots.set(name, slot)
    outside.clock.setTimer(firstLeaders.includes(name) ? 0 : standbysStartMs, () => slot.start())
  }
  for (const name of controllerManagers)
    add(name, (placement) => startSimControllers(placement, { controllers }))
  for (const name of schedulers) add(name, startSimScheduler)
  for (const name of ['n1', 'n2'])
    add(name, (placement) => startSimKubelet(placement, createSimNodeHost(placement.platform, name)))
  return store
}

/**
 * The control plane with its default timing, during one failure of `matrix.ts` that lasts two minutes. Every
 * round of every probe must finish within a bound: before, during and after the failure.
 */
import {
  adminIdentity,
  createSimNodeHost,
  type Placement,
  simApiClient,
  startSimControllers,
  startSimKubelet,
  startSimScheduler,
} from '../../../cluster/simulated/components.ts'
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
import { createProbes, type Probe } from './probes.ts'

const boundMs = 5000
const standbysStartMs = 3000
const probesStartMs = 5000
const failureMs = 120_000
/** Rounds follow each other closely for this long after the failure begins or ends, and rarely otherwise. */
const transitionMs = 3000
const controllers = [
  'deployment-controller',
  'replicaset-controller',
  'node-lifecycle-controller',
  'serviceaccount-controller',
  'root-ca-certificate-publisher-controller',
]

export const progressLayer: Layer = {
  scenarioOf: (seed) => {
    // A prime stride: a few consecutive seeds differ widely, and `failures.length` of them cover everything.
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
  const measure = async (): Promise<void> => {
    await simulation.sleep(probesStartMs)
    const { apiservers } = planeNames
    // An eager client stands for client-go behind the load balancer, which closes its connections.
    const client = simApiClient(
      { platform: simulation.outside, apiservers, isEager: true },
      adminIdentity,
      'user',
    )
    const probes = await createProbes(simulation, client)
    await Promise.all([...probes].map(([name, probe]) => repeat(simulation, schedule, name, probe)))
  }
  await simulation.run(Promise.all([nemesis.run(schedule, { endMs }), measure()]), options)
  return simulation.resultOf(scenario, {
    subject: 'the simulated control plane',
    strikes: nemesis.injections,
  })
}

function transitionsOf(schedule: Schedule): readonly number[] {
  return schedule.flatMap(({ atMs, durationMs }) => [atMs, atMs + durationMs])
}

async function repeat(simulation: Simulation, schedule: Schedule, name: string, probe: Probe): Promise<void> {
  const { world, outside } = simulation
  const random = world.random.fork(name)
  const transitionsMs = transitionsOf(schedule)
  let longestMs = 0
  for (let round = 0; ; round += 1) {
    const startMs = world.nowMs
    const deadline = outside.clock.setTimer(boundMs, () =>
      simulation.violate('progress', `${name} took more than ${boundMs / 1000} s`),
    )
    await probe(round)
    deadline.cancel()
    longestMs = Math.max(longestMs, world.nowMs - startMs)
    const aheadMs = transitionsMs.map((atMs) => atMs - world.nowMs).filter((ms) => ms > -transitionMs)
    if (aheadMs.length === 0) break
    await simulation.sleep(random.int(1200) + Math.max(0, Math.min(2 * boundMs, Math.min(...aheadMs) - 500)))
  }
  world.log('outside', 'info', `${name} took at most ${Math.round(longestMs)} ms`)
}

function startCluster(simulation: Simulation): StoreCluster {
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

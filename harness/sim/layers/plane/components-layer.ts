/**
 * Every Kubernetes component on a model store that has already been bootstrapped. A seed runs a few seconds
 * of races. The layer injects no faults of the store or the network, because a cluster takes half a minute to
 * recover from those.
 */
import type { Nemesis } from '../../../../lib/faults/nemesis.ts'
import { pick, seededRandom } from '../../../../lib/platform/random.ts'
import { ModelStore } from '../../../../store/model/model-store.ts'
import { sampleActions } from '../../../workloads/actions.ts'
import { clusterWorkloads } from '../../../workloads/catalog.ts'
import { type ActionScenario, actionLayer } from '../../scenarios/action-scenario.ts'
import { bootstrapChanges } from '../api/layer.ts'
import { modelStoreClient } from '../api/model-store-client.ts'
import { noRequestFaults, RequestFaults } from '../../faults/request-faults.ts'
import { createNemesis } from '../../faults/sim-target.ts'
import type { Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { ModelLink } from '../../run/model-link.ts'
import { nextTargetState } from '../../faults/races/target-state.ts'
import { Simulation } from '../../run/simulation.ts'
import { Plane, type PlaneStore } from './plane.ts'

type ComponentsScenario = ActionScenario<Record<never, never>>

/** The first action waits this long, so that the nodes are ready. */
const startMs = 500
const endMs = 4000

export const componentsLayer: Layer<ComponentsScenario> = {
  ...actionLayer('components', {}),
  scenarioOf,
  run,
  shrinkRunsMax: 80,
  // This layer targets only single requests (attempt 0). Repeating a scenario with other random races is
  // cheaper in the `controllers` layer.
  withTargetState: (scenario, counter, runs) => {
    const next = nextTargetState(scenario.aim, counter, runs)
    return next?.attempt === 0 ? { ...scenario, aim: next } : undefined
  },
}

function scenarioOf(seed: bigint): ComponentsScenario {
  const random = seededRandom(seed).fork('scenario')
  const workloads = [pick(random, clusterWorkloads)]
  return {
    scope: 'components',
    seed: String(seed),
    settings: {},
    rates: { ...noRequestFaults, race: pick(random, [40, 100]) },
    faultsEndMs: endMs,
    actions: sampleActions({ workloads, startMs, endMs, bursts: 8, burstMax: 3 }, random.int(2 ** 31)),
    schedule: [],
  }
}

async function run(
  scenario: ComponentsScenario,
  options: LayerRunOptions,
): Promise<SimResult<ComponentsScenario>> {
  const { rates, faultsEndMs } = scenario
  const initial = await bootstrapChanges()
  const simulation = new Simulation(BigInt(scenario.seed), faultsEndMs)
  const injections = () => nemesis.injections
  const timing = { startMs, endMs: faultsEndMs, usualLagMs: 200, recoveryMs: 30_000, injections }
  const faults = new RequestFaults(simulation, { ...timing, rates })
  const model = new ModelStore()
  const store: PlaneStore = {
    onChange: (listener) => model.listeners.add(({ event }) => listener(event.kv, event.type === 'delete')),
    connect: (process, gate) =>
      modelStoreClient(model, new ModelLink(simulation, faults, process, 'm1'), { gate, hasProgress: true }),
  }
  const plane = new Plane(simulation, store, scenario, faults)
  const nemesis: Nemesis = createNemesis({ simulation, watchGates: plane.watchGates })
  model.load(initial)
  const play = async (): Promise<void> => {
    plane.start(faultsEndMs)
    await nemesis.run(scenario.schedule, { endMs: faultsEndMs })
    await plane.settle()
  }
  await simulation.run(play(), options)
  return simulation.resultOf(scenario, {
    subject: 'all components on a model store',
    injections: injections(),
  })
}

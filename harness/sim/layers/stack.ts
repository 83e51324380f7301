/** The two layers that run real store members: the store alone, and the whole control plane on top of it. */
import type { Layer } from '../layer.ts'
import { parseScenario } from '../parse-scenario.ts'
import { runScenario } from '../run-scenario.ts'
import type { Scenario, Scope } from '../scenario.ts'
import { scenarioOf } from '../swarm.ts'

export const storeLayer: Layer<Scenario> = stackLayer('store', 60)
export const planeLayer: Layer<Scenario> = stackLayer('plane', 8)

function stackLayer(scope: Scope, shrinkRunsMax: number): Layer<Scenario> {
  return {
    scenarioOf: (seed) => scenarioOf(scope, seed),
    parse: parseScenario,
    run: runScenario,
    simplerThan: () => [],
    shrinkRunsMax,
    describe: ({ settings }) => [`${settings.members} members, ${settings.clients} clients`],
  }
}

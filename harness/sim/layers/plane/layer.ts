/** The whole stack as a layer: the store's scenario, and the users' actions. */
import { actionsRule, describeAction, simplerActions } from '../../../workloads/actions.ts'
import type { Layer } from '../layer.ts'
import { stackLayer } from '../store/layer.ts'
import { parseScenario } from '../../scenarios/parse-scenario.ts'
import type { SimScenario } from '../../scenarios/scenario.ts'
import { optional } from '../../../workloads/scenario-rules.ts'
import { actionsOf } from './plane.ts'

const stack = stackLayer('plane', 16)

export const planeLayer: Layer<SimScenario> = {
  ...stack,
  scenarioOf: (seed) => {
    const scenario = stack.scenarioOf(seed)
    return { ...scenario, scope: 'plane', actions: actionsOf(scenario) }
  },
  parse: (value) => parseScenario(value, { actions: optional(actionsRule) }),
  *simplerThan(scenario, failedAtMs) {
    yield* stack.simplerThan(scenario, failedAtMs)
    for (const actions of simplerActions(actionsOf(scenario))) yield { ...scenario, scope: 'plane', actions }
  },
  describe: (scenario) => [...stack.describe(scenario), ...actionsOf(scenario).map(describeAction)],
}

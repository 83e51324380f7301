/** The two layers that run real store members: the store alone, and the whole control plane on top of it. */
import { trafficKinds } from '../../../history/traffic.ts'
import { shorterLists } from '../../../../lib/faults/arbitraries.ts'
import type { Layer } from '../layer.ts'
import { parseScenario } from '../../scenarios/parse-scenario.ts'
import { runScenario } from '../../run/run-scenario.ts'
import type { SimScenario, ScenarioScope, ScenarioSettings } from '../../scenarios/scenario.ts'
import { generateScenario } from '../../scenarios/swarm.ts'

export const storeLayer: Layer<SimScenario> = stackLayer('store', 100)

export function stackLayer(scope: ScenarioScope, shrinkRunsMax: number): Layer<SimScenario> {
  return {
    scenarioOf: (seed) => generateScenario(scope, seed),
    parse: parseScenario,
    run: runScenario,
    simplerThan,
    shrinkRunsMax,
    describe,
  }
}

/**
 * Yields simpler scenarios for shrinking: fewer clients, for a shorter time, with fewer kinds of requests.
 */
function* simplerThan<S extends SimScenario>(scenario: S, failedAtMs: number): Generator<S> {
  const { settings } = scenario
  const { clients, traffic = trafficKinds, clientsFromMs = 0, clientsUntilMs = Infinity } = settings
  const untilMs = Math.min(clientsUntilMs, Math.ceil(failedAtMs))
  const cutsMs = [2, 4]
    .map((parts) => Math.floor((untilMs - clientsFromMs) / parts))
    .filter((cutMs) => cutMs >= 20)
  const changes: readonly (Partial<ScenarioSettings> | false)[] = [
    clientsUntilMs > untilMs && { clientsUntilMs: untilMs },
    settings.extraClients !== undefined && { extraClients: undefined },
    ...[0, 1, 2, clients >> 1].map((fewer) => fewer < clients && { clients: fewer }),
    settings.hasSmallLimits === true && { hasSmallLimits: false },
  ]
  const clientChanges: readonly Partial<ScenarioSettings>[] = [
    ...cutsMs.flatMap((cutMs) => [
      { clientsFromMs: clientsFromMs + cutMs },
      { clientsUntilMs: untilMs - cutMs },
    ]),
    ...[...shorterLists(traffic)].filter((fewer) => fewer.length > 0).map((fewer) => ({ traffic: fewer })),
  ]
  for (const change of [...changes, ...(clients > 0 ? clientChanges : [])])
    if (change) yield { ...scenario, settings: { ...settings, ...change } }
}

function describe({ settings }: SimScenario): readonly string[] {
  const { members, clients, traffic, clientsFromMs = 0, clientsUntilMs, extraClients } = settings
  const period = clientsUntilMs === undefined ? '' : ` from ${clientsFromMs} to ${clientsUntilMs} ms`
  return [
    `${members} members, ${clients} clients${traffic ? ` of ${traffic.join(', ')}` : ''}${period}`,
    ...(extraClients ? [`2 more clients of ${extraClients}`] : []),
  ]
}

/** Validates a scenario from a run directory, the corpus or a user's file. */
import { fieldOf } from '../../../lib/api/meta/json.ts'
import { defaultTuning } from '../../../raft/index.ts'
import { readModes } from '../../history/history.ts'
import { trafficKinds } from '../../history/traffic.ts'
import { endings, extraClientKinds, type SimScenario, type ScenarioSettings } from './scenario.ts'
import {
  between,
  checkScenario,
  scenarioMsMax,
  listRule,
  oneOf,
  optional,
  type ValueRule,
  recordRule,
  time,
} from '../../workloads/scenario-rules.ts'

const settings: Readonly<Record<keyof ScenarioSettings, ValueRule>> = {
  members: between(1, 7),
  tuning: recordRule(
    Object.fromEntries(Object.keys(defaultTuning).map((name) => [name, optional(between(1, 2 ** 31))])),
  ),
  syncUs: between(100, 1_000_000),
  checkpointMs: time,
  clients: between(0, 1000),
  pauseMs: between(1, scenarioMsMax),
  compactEveryMs: between(1, scenarioMsMax),
  faultsEndMs: time,
  hasSmallLimits: optional(oneOf([true, false])),
  extraClients: optional(oneOf(extraClientKinds)),
  burstMs: optional(between(1, scenarioMsMax)),
  reads: optional(oneOf(readModes)),
  traffic: optional(listRule(oneOf(trafficKinds))),
  clientsFromMs: optional(time),
  clientsUntilMs: optional(time),
}

/** Takes parsed JSON. @throws RangeError that names the first field that is wrong */
export function parseScenario(
  value: unknown,
  planeFields: Readonly<Record<string, ValueRule>> = {},
): SimScenario {
  const ending = oneOf(Object.keys(endings))
  // Releases up to 0.8.0 also saved an ending for the plane, and never used it.
  const own =
    fieldOf(value, 'scope') === 'plane'
      ? { settings: recordRule({ ...settings, ending: optional(ending) }), ...planeFields }
      : { settings: recordRule({ ...settings, ending }) }
  checkScenario(value, ['store', 'plane'], own)
  return value as SimScenario // unsafe: every field was checked above
}

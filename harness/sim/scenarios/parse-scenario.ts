/** Validates a scenario from a run directory, the corpus or a user's file. */
import { defaultTuning } from '../../../raft/index.ts'
import { readModes } from '../../history/history.ts'
import { trafficKinds } from '../../history/traffic.ts'
import { endings, extraClientKinds, type Scenario, type Settings } from './scenario.ts'
import {
  between,
  checkScenario,
  hourMs,
  listOf,
  oneOf,
  optional,
  type Rule,
  record,
  time,
} from '../../workloads/scenario-rules.ts'

const settings: Readonly<Record<keyof Settings, Rule>> = {
  members: between(1, 7),
  tuning: record(
    Object.fromEntries(Object.keys(defaultTuning).map((name) => [name, optional(between(1, 2 ** 31))])),
  ),
  syncUs: between(100, 1_000_000),
  checkpointMs: time,
  clients: between(0, 1000),
  pauseMs: between(1, hourMs),
  compactEveryMs: between(1, hourMs),
  faultsEndMs: time,
  ending: oneOf(Object.keys(endings)),
  hasSmallLimits: optional(oneOf([true, false])),
  extraClients: optional(oneOf(extraClientKinds)),
  burstMs: optional(between(1, hourMs)),
  reads: optional(oneOf(readModes)),
  traffic: optional(listOf(oneOf(trafficKinds))),
  clientsFromMs: optional(time),
  clientsUntilMs: optional(time),
}

/** Takes parsed JSON. @throws RangeError that names the first field that is wrong */
export function parseScenario(value: unknown, more: Readonly<Record<string, Rule>> = {}): Scenario {
  checkScenario(value, ['store', 'plane'], { settings: record(settings), ...more })
  return value as Scenario // unsafe: every field was checked above
}

/**
 * Generates a scenario from a seed: cluster size, load and limits. Most limits are far below the defaults, so
 * that snapshots, segment rotation, full windows and compactions occur within seconds.
 */
import { draw } from '../../../lib/faults/run-arbitrary.ts'
import { pick, seededRandom } from '../../../lib/platform/random.ts'
import { type ScheduleOptions, schedules } from '../../../lib/faults/arbitraries.ts'
import type { Schedule } from '../../../lib/faults/fault.ts'
import { profileOf } from './profiles.ts'
import {
  type ScenarioEnding,
  endings,
  extraClientKinds,
  memberNames,
  type SimScenario,
  type ScenarioScope,
  type ScenarioSettings,
  type StoreScenario,
} from './scenario.ts'

/** Given values override the generated ones. The run is extended to fit a given schedule. */
export function generateScenario(
  scope: ScenarioScope,
  seed: bigint,
  given: Partial<ScenarioSettings> & { readonly schedule?: Schedule } = {},
): SimScenario {
  const { schedule, ...chosen } = given
  const { ending, ...drawn } = drawSettings(scope, seed)
  const faultsEndMs = Math.max(
    drawn.faultsEndMs,
    ...(schedule ?? []).map(({ atMs, durationMs }) => atMs + durationMs),
  )
  const settings = { ...drawn, faultsEndMs, ...chosen }
  const { faults, fixed = [] } = profileOf(scope, seed)
  const members = memberNames(settings.members)
  const all = schedule ?? [
    ...fixed,
    ...drawSchedule(seed, { ...faults, members, endMs: settings.faultsEndMs }),
  ]
  return scope === 'store'
    ? { scope, seed: String(seed), settings: { ...settings, ending }, schedule: all }
    : { scope, seed: String(seed), settings, schedule: all }
}

export function drawSchedule(seed: bigint, options: ScheduleOptions): Schedule {
  const random = seededRandom(seed).fork('schedule')
  return draw(schedules(options), random.int(2 ** 31)).flat()
}

function drawSettings(scope: ScenarioScope, seed: bigint): StoreScenario['settings'] {
  const random = seededRandom(seed).fork('settings')
  const oneOf = <T>(...choices: readonly T[]): T => pick(random, choices)
  const profile = profileOf(scope, seed)
  const clients = oneOf(2, 6, 10)
  return {
    members: oneOf(...profile.members),
    tuning: {
      maxMessageBytes: oneOf(1, 400, 1 << 20),
      maxInflightMessages: oneOf(2, 8, 256),
      maxApplyBytes: oneOf(1, 1 << 18),
      heldLogBytes: oneOf(512, 1 << 18),
      snapshotEntries: oneOf(8, 40, 10_000),
      catchUpEntries: oneOf(1, 10, 100),
      snapshotChunkBytes: oneOf(512, 1 << 16),
      walSegmentBytes: oneOf(4096, 32_768),
      maxInflightBytes: oneOf(300, 1 << 24),
      maxUncommittedBytes: oneOf(600, 1 << 26, 1 << 26),
      snapshotBytes: oneOf(6000, 1 << 25, 1 << 25),
      catchUpBytes: oneOf(1000, 1 << 24),
      snapshotBytesPerSecond: oneOf(200_000, 1 << 26),
      readTimeoutMs: oneOf(200, 4000),
      forwardTimeoutMs: oneOf(200, 4000),
      ...profile.tuning,
    },
    syncUs: oneOf(300, 1000, 6000),
    checkpointMs: oneOf(1, 5, 60),
    clients,
    pauseMs: clients * oneOf(...profile.turnEveryMs),
    compactEveryMs: oneOf(200, 1000, 60_000),
    faultsEndMs: oneOf(2000, 3000, 5000),
    ending: pick(random, Object.keys(endings) as ScenarioEnding[]), // unsafe: the keys of a literal
    ...(scope === 'store' && {
      hasSmallLimits: oneOf(true, true, true, false),
      extraClients: oneOf(...extraClientKinds, 'features', 'features', undefined, undefined),
      burstMs: oneOf(40, 150, undefined),
    }),
    ...profile.settings,
  }
}

/**
 * Generates a scenario from a seed: cluster size, load and limits. Most limits are far below the defaults, so
 * that snapshots, segment rotation, full windows and compactions occur within seconds.
 */
import fc from 'fast-check'
import { pick, seededRandom } from '../../platform/random.ts'
import { schedules } from '../schedule/arbitraries.ts'
import type { Schedule } from '../schedule/fault.ts'
import { profileOf } from './profiles.ts'
import { type Ending, endings, memberNames, type Scenario, type Scope, type Settings } from './scenario.ts'

/** Given values override the generated ones. The run is extended to fit a given schedule. */
export function scenarioOf(
  scope: Scope,
  seed: bigint,
  given: Partial<Settings> & { readonly schedule?: Schedule } = {},
): Scenario {
  const { schedule, ...chosen } = given
  const drawn = drawSettings(scope, seed)
  const faultsEndMs = Math.max(
    drawn.faultsEndMs,
    ...(schedule ?? []).map(({ atMs, durationMs }) => atMs + durationMs),
  )
  const settings = { ...drawn, faultsEndMs, ...chosen }
  const sampling = {
    seed: seededRandom(seed)
      .fork('schedule')
      .int(2 ** 31),
    numRuns: 1,
  }
  return {
    scope,
    seed: String(seed),
    settings,
    schedule: schedule ?? fc.sample(schedulesOf({ scope, settings, seed: String(seed) }), sampling).flat(),
  }
}

function schedulesOf({ scope, seed, settings }: Omit<Scenario, 'schedule'>): fc.Arbitrary<Schedule> {
  return schedules({
    ...profileOf(scope, BigInt(seed)).faults,
    members: memberNames(settings.members),
    endMs: settings.faultsEndMs,
  })
}

function drawSettings(scope: Scope, seed: bigint): Settings {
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
      ...profile.tuning,
    },
    syncUs: oneOf(300, 1000, 6000),
    checkpointMs: oneOf(1, 5, 60),
    clients,
    pauseMs: clients * oneOf(...profile.turnEveryMs),
    compactEveryMs: oneOf(200, 1000, 60_000),
    faultsEndMs: oneOf(2000, 3000, 5000),
    ending: pick(random, Object.keys(endings) as Ending[]), // unsafe: the keys of a literal
    ...profile.settings,
  }
}

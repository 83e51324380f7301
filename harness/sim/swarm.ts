/**
 * From a seed to a scenario. Each seed draws its own cluster, load and limits, most of them far below the defaults, so that
 * seconds of virtual time see what takes a real cluster days: snapshots, new segments, full windows, compactions.
 */
import fc from 'fast-check'
import { pick, seededRandom } from '../../platform/random.ts'
import { schedules } from '../schedule/arbitraries.ts'
import type { FaultKind, Schedule, Trigger } from '../schedule/fault.ts'
import { memberNames, planeNames, type Scenario, type Scope, type Settings } from './scenario.ts'
import { type Ending, endings } from './store/endings.ts'

const commonKinds: readonly FaultKind[] = [
  'kill',
  'stop',
  'power-cut',
  'pause',
  'isolate',
  'cut',
  'drop',
  'delay',
  'reset',
  'slow-disk',
]
export const storeKinds: readonly FaultKind[] = [
  ...commonKinds,
  'power-cut',
  'isolate',
  'partition',
  'partition',
  'bridge',
  'ring',
  'clog',
  'duplicate',
  'reorder',
  'full-disk',
  'disk-error',
  'bit-flip',
  'clock-jump',
  'clock-drift',
  'transfer-leadership',
  'defragment',
  'add-member',
  'remove-member',
  'replace-member',
]
const planeKinds: readonly FaultKind[] = [
  ...commonKinds,
  'kill',
  'pause',
  'isolate',
  'stale-apiserver',
  'stale-apiserver',
]
export const storeTriggers: readonly Trigger[] = [
  'became-leader',
  'became-leader',
  'voted',
  'before-sync',
  'acknowledged',
  'committed',
  'sending-snapshot',
  'installing-snapshot',
  'membership-changed',
]

/** The scenario of a seed. What is given is taken instead of drawn; a given schedule gets the time that it needs. */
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
    schedule: schedule ?? fc.sample(schedulesOf({ scope, settings }), sampling).flat(),
  }
}

export function schedulesOf({
  scope,
  settings,
}: Pick<Scenario, 'scope' | 'settings'>): fc.Arbitrary<Schedule> {
  const shared = { members: memberNames(settings.members), endMs: settings.faultsEndMs }
  if (scope === 'store') {
    const durationsMs = [5, 30, 150, 400, 400, 700, 700, 1500]
    return schedules({
      ...shared,
      kinds: storeKinds,
      triggers: storeTriggers,
      startMs: 0,
      countMax: 30,
      durationsMs,
    })
  }
  const { apiservers, controllerManagers, schedulers, nodes } = planeNames
  return schedules({
    ...shared,
    kinds: planeKinds,
    triggers: ['api-write', 'api-write', 'before-sync'],
    apiservers,
    others: [
      'lease-holders',
      'lease-holders',
      'lease-holders',
      ...controllerManagers,
      ...schedulers,
      ...nodes,
    ],
    startMs: 1500,
    // The longest outlasts a Lease and the wait of its next holder.
    durationsMs: [30, 150, 700, 2000, 6000],
  })
}

function drawSettings(scope: Scope, seed: bigint): Settings {
  const random = seededRandom(seed).fork('settings')
  const oneOf = <T>(...choices: readonly T[]): T => pick(random, choices)
  const clients = oneOf(2, 6, 10)
  const settings: Settings = {
    members: oneOf(1, 2, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 5, 6, 7),
    tuning: {
      maxMessageBytes: oneOf(1, 400, 1 << 20),
      maxInflightMessages: oneOf(2, 8, 256),
      maxApplyBytes: oneOf(1, 1 << 18),
      heldLogBytes: oneOf(512, 1 << 18),
      snapshotEntries: oneOf(8, 40, 10_000),
      catchUpEntries: oneOf(1, 10, 100),
      snapshotChunkBytes: oneOf(512, 1 << 16),
      walSegmentBytes: oneOf(4096, 32_768),
    },
    syncUs: oneOf(300, 1000, 6000),
    checkpointMs: oneOf(1, 5, 60),
    clients,
    pauseMs: clients * oneOf(8, 25, 25, 50),
    compactEveryMs: oneOf(200, 1000, 60_000),
    faultsEndMs: oneOf(2000, 3000, 5000),
    ending: pick(random, Object.keys(endings) as Ending[]), // unsafe: the keys of a literal
  }
  if (scope === 'store') return settings
  const tuning = { snapshotEntries: 200, catchUpEntries: 50, walSegmentBytes: 1 << 16 }
  return {
    ...settings,
    members: 3,
    tuning,
    syncUs: 1000,
    clients: 4,
    pauseMs: 300,
    compactEveryMs: 1000,
    faultsEndMs: 14_000,
  }
}

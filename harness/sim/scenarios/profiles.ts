/**
 * Fault profiles, which seeds use in rotation. Some states need several related faults in a row: logs diverge
 * only if leaders are isolated while appending, and a snapshot would hide the divergence. A uniform mix
 * rarely reaches such states. A choice that is listed twice is twice as likely.
 */
import { defined } from '../../../lib/platform/assert.ts'
import type { RaftTuning } from '../../../raft/index.ts'
import type { ScheduleOptions } from '../../../lib/faults/arbitraries.ts'
import type { FaultKind, Schedule, Trigger } from '../../../lib/faults/fault.ts'
import { planeNames, type ScenarioScope, type ScenarioSettings } from './scenario.ts'

interface Profile {
  readonly faults: Omit<ScheduleOptions, 'members' | 'endMs'>
  /** Faults that precede the generated ones in every seed. */
  readonly fixed?: Schedule
  readonly members: readonly number[]
  /** The choices for the mean interval between client iterations, across all clients. */
  readonly turnEveryMs: readonly number[]
  /** `tuning` and `settings` override the random settings. */
  readonly tuning?: Partial<RaftTuning>
  readonly settings?: Partial<ScenarioSettings>
}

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
  'late-timers',
]
const diskKinds: readonly FaultKind[] = ['full-disk', 'disk-error', 'bit-flip']
const memberKinds: readonly FaultKind[] = ['add-member', 'remove-member', 'replace-member']

/** All faults and triggers of a simulated store. */
export const storeKinds: readonly FaultKind[] = [
  ...commonKinds,
  ...diskKinds,
  ...memberKinds,
  'partition',
  'bridge',
  'ring',
  'clog',
  'duplicate',
  'reorder',
  'clock-jump',
  'clock-jump',
  'clock-drift',
  'transfer-leadership',
  'defragment',
  'move-member',
]
const frequentTriggers: readonly Trigger[] = [
  'became-leader',
  'voted',
  'before-sync',
  'appending',
  'acknowledged',
  'committed',
  'sending-snapshot',
]
export const storeTriggers: readonly Trigger[] = [
  ...frequentTriggers,
  'installing-snapshot',
  'membership-changed',
]

const everything: Profile = {
  faults: {
    kinds: storeKinds,
    triggers: frequentTriggers,
    startMs: 0,
    countMax: 24,
    durationsMs: [5, 30, 150, 400, 700, 1500],
  },
  members: [1, 2, 3, 3, 3, 4, 5, 5, 6, 7],
  turnEveryMs: [8, 15, 25],
}

const elections: Profile = {
  faults: {
    kinds: [
      'isolate',
      'isolate',
      'isolate',
      'partition',
      'partition',
      'partition',
      'kill',
      'pause',
      'clog',
      'reorder',
      'clock-jump',
    ],
    triggers: ['became-leader', 'became-leader', 'appending', 'appending', 'appending', 'committed'],
    startMs: 0,
    countMin: 10,
    countMax: 24,
    durationsMs: [400, 500, 700],
  },
  members: [3, 3, 3, 4, 5],
  turnEveryMs: [25, 50],
  tuning: { snapshotEntries: 10_000, snapshotBytes: 1 << 25, maxMessageBytes: 1 },
  settings: { faultsEndMs: 5000 },
}

const recovery: Profile = {
  faults: {
    kinds: [
      'power-cut',
      'power-cut',
      'power-cut',
      'kill',
      'stop',
      'isolate',
      'isolate',
      'reset',
      'reset',
      'slow-disk',
      'late-timers',
      'clock-jump',
      ...diskKinds,
    ],
    triggers: [
      'before-sync',
      'before-sync',
      'sending-snapshot',
      'installing-snapshot',
      'installing-snapshot',
    ],
    startMs: 0,
    countMin: 8,
    countMax: 24,
    durationsMs: [5, 30, 150, 400],
  },
  fixed: [{ kind: 'reset', target: 'trigger', when: 'streaming-snapshot', atMs: 0, durationMs: 5 }],
  members: [1, 3, 3, 3, 3],
  turnEveryMs: [8, 15],
  tuning: { snapshotEntries: 8, catchUpEntries: 1, walSegmentBytes: 4096, snapshotBytesPerSecond: 50_000 },
  settings: { faultsEndMs: 3000, compactEveryMs: 300 },
}

const membership: Profile = {
  faults: {
    kinds: [
      ...memberKinds,
      ...memberKinds,
      'replace-member',
      'move-member',
      'isolate',
      'partition',
      'power-cut',
      'slow-disk',
      'late-timers',
      'transfer-leadership',
    ],
    triggers: ['membership-changed', 'membership-changed', 'became-leader', 'installing-snapshot'],
    startMs: 100,
    countMin: 6,
    countMax: 20,
    durationsMs: [30, 150, 400, 700],
  },
  members: [1, 2, 3, 3, 4],
  turnEveryMs: [25, 50],
}

const plane: Profile = {
  faults: {
    kinds: [...commonKinds, 'kill', 'pause', 'isolate', 'isolate', 'stale-apiserver', 'stale-apiserver'],
    triggers: ['api-write', 'api-write', 'before-sync'],
    apiservers: planeNames.apiservers,
    others: [
      'lease-holders',
      'lease-holders',
      ...planeNames.controllerManagers,
      ...planeNames.schedulers,
      ...planeNames.nodes,
    ],
    startMs: 1500,
    countMin: 6,
    countMax: 16,
    durationsMs: [30, 150, 700, 2000, 4000],
  },
  members: [3],
  turnEveryMs: [150],
  settings: {
    tuning: { snapshotEntries: 200, catchUpEntries: 50, walSegmentBytes: 1 << 16 },
    syncUs: 1000,
    compactEveryMs: 1000,
    faultsEndMs: 14_000,
  },
}

const staleness: Profile = {
  ...plane,
  faults: {
    ...plane.faults,
    kinds: ['stale-apiserver', 'stale-apiserver', 'stale-apiserver', 'kill', 'kill'],
    others: [],
    durationsMs: [150, 700, 2000],
  },
}

/** Each fault lasts long enough for a standby to take over the Lease. */
const takeover: Profile = {
  ...plane,
  faults: {
    kinds: ['isolate', 'isolate', 'pause'],
    triggers: ['api-write'],
    others: ['lease-holders'],
    startMs: 1500,
    countMin: 3,
    countMax: 4,
    durationsMs: [5500],
  },
}

const turns = { store: [everything, elections, recovery, membership], plane: [plane, staleness, takeover] }

export function profileOf(scope: ScenarioScope, seed: bigint): Profile {
  return defined(turns[scope].at(Number(seed % BigInt(turns[scope].length))), 'a profile')
}

/** A light load on registers, so that a failing property shrinks quickly. */
export const staleReadLoad = {
  clients: 1,
  pauseMs: 15,
  traffic: ['registers'],
  extraClients: undefined,
  burstMs: undefined,
} as const

/** The scenarios of the Raft layer. They use the store's fault profiles, without the faults of real disks. */
import { pick, seededRandom } from '../../../../lib/platform/random.ts'
import type { RaftCoreOptions } from '../../../../raft/state.ts'
import type { FaultKind, UntimedFault } from '../../../../lib/faults/fault.ts'
import type { BaseScenario } from '../layer.ts'
import { profileOf } from '../../scenarios/profiles.ts'
import {
  between,
  checkScenario,
  oneOf,
  optional,
  recordRule,
  time,
} from '../../../workloads/scenario-rules.ts'
import { endings, memberNames } from '../../scenarios/scenario.ts'
import { drawSchedule } from '../../scenarios/swarm.ts'
import { type Noise, noNoise } from './network.ts'

export const raftEndings = {
  ...endings,
  'stalled leader': { kind: 'slow-disk', delayMs: 60_000, target: 'leader' },
  transfer: { kind: 'transfer-leadership', target: 'leader' },
} as const satisfies Record<string, UntimedFault>

export interface RaftSettings {
  readonly members: number
  readonly core: Required<Omit<RaftCoreOptions, 'incarnation'>>
  readonly heldLogBytes: number
  readonly snapshotEntries: number
  readonly syncUs: number
  /** How often the turn after a message is postponed, so that further inputs join it. */
  readonly batchPercent: number
  readonly noise: Noise
  /** The mean pause between requests. They are proposals and reads, except for the two percentages below. */
  readonly pauseMs: number
  readonly electionPercent: number
  readonly changePercent: number
  readonly faultsEndMs: number
  readonly ending: keyof typeof raftEndings
}

export interface RaftScenario extends BaseScenario {
  readonly settings: RaftSettings
}

const unsupported: readonly FaultKind[] = [
  'full-disk',
  'disk-error',
  'bit-flip',
  'reset',
  'defragment',
  'move-member',
  'clock-jump',
]

export function raftScenarioOf(seed: bigint): RaftScenario {
  const random = seededRandom(seed).fork('raft settings')
  const draw = <T>(...choices: readonly T[]): T => pick(random, choices)
  const profile = profileOf('store', seed)
  const settings: RaftSettings = {
    members: draw(...profile.members.map((count) => Math.min(count, 5))),
    core: {
      heartbeatMs: 50,
      idleHeartbeatMs: 400,
      electionTimeoutMs: draw(150, 150, 260),
      maxMessageBytes: draw(1, 1, 300, 1 << 20),
      maxInflightMessages: draw(1, 2, 8, 256),
      maxInflightBytes: draw(40, 1 << 20),
      maxUncommittedBytes: draw(100, 1 << 20, 1 << 20),
      maxApplyBytes: draw(1, 1 << 18),
      pacingDelayMs: draw(0, 5),
    },
    heldLogBytes: draw(300, 1 << 18),
    snapshotEntries: profile.tuning?.snapshotEntries ?? draw(3, 12, 10_000),
    syncUs: draw(300, 3000, 30_000),
    batchPercent: draw(0, 10, 60),
    noise: {
      drop: draw(0, 0, 5, 20),
      duplicate: draw(0, 5),
      reorder: draw(0, 0, 5, 30),
      replay: draw(0, 3, 15),
    },
    pauseMs: draw(15, 30, 60),
    electionPercent: draw(0, 5, 20),
    changePercent: draw(0, 0, 5, 25),
    faultsEndMs: draw(1500, 2500),
    ending: pick(random, Object.keys(raftEndings) as RaftSettings['ending'][]), // unsafe: the keys of a literal
  }
  const schedule = drawSchedule(seed, {
    ...profile.faults,
    kinds: profile.faults.kinds.filter((kind) => !unsupported.includes(kind)),
    members: memberNames(settings.members),
    endMs: settings.faultsEndMs,
    countMin: 3,
    countMax: 12,
  })
  return { scope: 'raft', seed: String(seed), settings, schedule }
}

export function* simplerRaftScenarios(scenario: RaftScenario): Generator<RaftScenario> {
  const { settings } = scenario
  const changes: readonly Partial<RaftSettings>[] = [
    { noise: noNoise },
    ...Object.keys(noNoise).map((name) => ({ noise: { ...settings.noise, [name]: 0 } })),
    { changePercent: 0 },
    { electionPercent: 0 },
    { batchPercent: 0 },
    { snapshotEntries: 10_000 },
    { pauseMs: Math.min(1000, settings.pauseMs * 2) },
  ]
  for (const change of changes) {
    const simpler = { ...settings, ...change }
    if (JSON.stringify(simpler) !== JSON.stringify(settings)) yield { ...scenario, settings: simpler }
  }
}

/** @throws RangeError that names the first invalid field */
export function parseRaftScenario(value: unknown): RaftScenario {
  const percent = between(0, 100)
  const limit = between(1, 2 ** 31)
  const core = {
    heartbeatMs: limit,
    idleHeartbeatMs: optional(limit),
    electionTimeoutMs: limit,
    maxMessageBytes: limit,
    maxInflightMessages: limit,
    maxInflightBytes: limit,
    maxUncommittedBytes: limit,
    maxApplyBytes: limit,
    pacingDelayMs: time,
  }
  const settings = recordRule({
    members: between(1, 7),
    core: recordRule(core),
    heldLogBytes: limit,
    snapshotEntries: limit,
    syncUs: between(100, 1_000_000),
    batchPercent: percent,
    noise: recordRule({ drop: percent, duplicate: percent, reorder: percent, replay: percent }),
    pauseMs: limit,
    electionPercent: percent,
    changePercent: percent,
    faultsEndMs: time,
    ending: oneOf(Object.keys(raftEndings)),
  })
  checkScenario(value, ['raft'], { settings })
  return value as RaftScenario // unsafe: every field was checked above
}

/** All inputs of a simulated run, as plain JSON. The same scenario and code produce the same events. */
import type { RaftTuning } from '../../../raft/index.ts'
import type { ReadMode } from '../../history/history.ts'
import type { TrafficKind } from '../../history/traffic.ts'
import type { Schedule, UntimedFault } from '../../../lib/faults/fault.ts'
import type { UserAction } from '../../workloads/actions.ts'

/** The last fault of a run; see `store/endings.ts`. */
export const endings = {
  'dead leader': { kind: 'power-cut', target: 'leader' },
  'killed leader': { kind: 'kill', target: 'leader' },
  'paused leader': { kind: 'pause', target: 'leader' },
  'deaf leader': { kind: 'isolate', direction: 'inbound', target: 'leader' },
  'mute leader': { kind: 'isolate', direction: 'outbound', target: 'leader' },
  bridge: { kind: 'bridge', target: 'follower' },
  'deaf follower': { kind: 'cut', target: 'leader', to: 'follower' },
  'killed follower': { kind: 'kill', target: 'follower' },
  blackout: { kind: 'power-cut', target: 'members' },
} as const satisfies Record<string, UntimedFault>

/** Whether the leader must keep its leadership during this final fault. */
export const isHarmless = (ending: string): boolean =>
  ending === 'deaf follower' || ending === 'killed follower'

export const extraClientKinds = [
  'features',
  'locks',
  'elections',
  'backups',
  'tokens',
  'retention',
  'gateway',
] as const

export type ScenarioEnding = keyof typeof endings

/** The settings that both scopes have. */
export interface ScenarioSettings {
  /** Initially 1 to 7. */
  readonly members: number
  readonly tuning: Partial<RaftTuning>
  /** The maximum sync latency of a healthy disk. */
  readonly syncUs: number
  /** How long the backend takes for a checkpoint. */
  readonly checkpointMs: number
  /** The number of store clients, and their mean pause between iterations. */
  readonly clients: number
  readonly pauseMs: number
  readonly compactEveryMs: number
  /** The time by which all faults have ended. */
  readonly faultsEndMs: number
  /** Whether to lower some of the limits in `lib/platform/instrumentation/tunable.ts`. */
  readonly hasSmallLimits?: boolean
  /** Adds clients that are checked against a model instead of being recorded. */
  readonly extraClients?: (typeof extraClientKinds)[number]
  /** Clients start their requests at multiples of this time, so that they race. */
  readonly burstMs?: number
  /**
   * `serializable` adds a serializable reader on each member, and checks its reads as if they were
   * linearizable.
   */
  readonly reads?: ReadMode
  /** Shrinking narrows the kinds of requests, and the period in which clients send them. */
  readonly traffic?: readonly TrafficKind[]
  readonly clientsFromMs?: number
  readonly clientsUntilMs?: number
}

interface CommonScenario {
  /**
   * A decimal integer. The seed determines everything else: latencies, timeouts, requests and torn writes.
   */
  readonly seed: string
  readonly schedule: Schedule
}

/** The store alone. */
export interface StoreScenario extends CommonScenario {
  readonly scope: 'store'
  readonly settings: ScenarioSettings & { readonly ending: ScenarioEnding }
}

/** The whole control plane on top of the store. */
export interface PlaneScenario extends CommonScenario {
  readonly scope: 'plane'
  readonly settings: ScenarioSettings
  /** Without a list of actions, the seed determines what the users do. */
  readonly actions?: readonly UserAction[]
}

export type SimScenario = StoreScenario | PlaneScenario

export type ScenarioScope = SimScenario['scope']

export function memberNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `m${index + 1}`)
}

/** The processes above the store. */
export const planeNames = {
  apiservers: ['a1', 'a2'],
  controllerManagers: ['c1', 'c2'],
  schedulers: ['s1', 's2'],
  nodes: ['n1', 'n2', 'n3'],
} as const

/** All inputs of a simulated run, as plain JSON. The same scenario and code produce the same events. */
import type { RaftTuning } from '../../../raft/index.ts'
import type { ReadMode } from '../../history/history.ts'
import type { TrafficKind } from '../../history/traffic.ts'
import type { Schedule, UntimedFault } from '../../../lib/faults/fault.ts'
import type { Action } from '../../workloads/actions.ts'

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

/** After these, the leader must stay. */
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

export type Ending = keyof typeof endings

/** The store alone, or the whole control plane on top of it. */
export type Scope = 'store' | 'plane'

export interface Settings {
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
  /** All faults end by then. */
  readonly faultsEndMs: number
  /** Used only in the `store` scope. */
  readonly ending: Ending
  /** Whether to lower some of the limits in `lib/platform/instrumentation/tunable.ts`. */
  readonly hasSmallLimits?: boolean
  /** Adds clients that are checked against a model instead of being recorded. */
  readonly extraClients?: (typeof extraClientKinds)[number]
  /** Clients start their requests at multiples of this time, so that they race. */
  readonly burstMs?: number
  /** `serializable` adds such a reader on each member, and judges it as if it were linearizable. */
  readonly reads?: ReadMode
  /** Shrinking sets these: the kinds of requests, and the period in which clients send them. */
  readonly traffic?: readonly TrafficKind[]
  readonly clientsFromMs?: number
  readonly clientsUntilMs?: number
}

export interface Scenario {
  readonly scope: Scope
  /** In decimal. It determines everything else: latencies, timeouts, requests and torn writes. */
  readonly seed: string
  readonly settings: Settings
  readonly schedule: Schedule
  /** Only in the `plane` scope. Without them, the seed determines what the users do. */
  readonly actions?: readonly Action[]
}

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

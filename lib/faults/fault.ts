/**
 * Faults as plain data. A schedule is a list of them. fast-check generates and shrinks it, it is saved as
 * JSON, and it runs both in the simulation and on real processes.
 */
import { type FaultTarget, parseTarget, processKindOf } from './active/fault-target.ts'
import type { Witness, WitnessReport } from './witness.ts'

/**
 * A process name (`m2`, `a1`), one of `targetRoles`, which is resolved when the fault begins, or a machine,
 * node, pod or volume as in `active/fault-target.ts`.
 */
export type ProcessOrRole = string

export const targetRoles: readonly ProcessOrRole[] = [
  // Members of the store.
  'leader',
  'follower',
  'other-follower',
  'members',
  // The first apiserver that has no fault.
  'apiserver',
  // The replicas that hold the Leases, and those that wait for them.
  'lease-holders',
  'controller-manager',
  'scheduler',
  'standby-controller-manager',
  'standby-scheduler',
  // The process that fired the fault's trigger.
  'trigger',
]

/** States that are too brief for a timed fault to hit, with their descriptions. */
export const triggers = {
  'became-leader': 'a member has become leader',
  voted: 'a member has granted its vote',
  'before-sync': 'a member has written to its disk and not synced yet',
  appending: 'a leader is about to send entries',
  acknowledged: 'a follower has acknowledged entries',
  committed: 'a leader has committed entries',
  'sending-snapshot': 'a member is sending a snapshot',
  'streaming-snapshot': 'a member is in the middle of sending a snapshot',
  'installing-snapshot': 'a member is installing a snapshot',
  'membership-changed': 'a member has applied a membership change',
  'api-write': 'a controller-manager or scheduler has sent a write',
  'creating-container': 'a kubelet has created a container and not started it yet',
  stored: 'an object, a file in a volume, an image or a backup has just been reported as stored',
  'previous-fault': 'the cluster has not recovered from the previous fault',
} as const

export type Trigger = keyof typeof triggers

/** A field of a fault. `samples` are the values that generated schedules use. */
export interface FaultParameter<T> {
  readonly samples: readonly T[]
  /** Completes "must be …". */
  readonly expected: string
  readonly accepts: (value: unknown) => boolean
}

export function choiceParameter<const T>(samples: readonly T[]): FaultParameter<T> {
  const expected = `one of ${[...new Set(samples)].join(', ')}`
  return { samples, expected, accepts: (value) => samples.some((sample) => sample === value) }
}

export function wholeNumber(min: number, max: number, samples: readonly number[]): FaultParameter<number> {
  const accepts = (value: unknown) => Number.isInteger(value) && Number(value) >= min && Number(value) <= max
  return { samples, expected: `a whole number from ${min} to ${max}`, accepts }
}

export const processOrRole: FaultParameter<ProcessOrRole> = {
  samples: ['leader'],
  expected: `a process such as m1, node/NAME, pod/NAME, pvc/NAME, or one of ${targetRoles.join(', ')}`,
  accepts: (value) =>
    typeof value === 'string' &&
    (processKindOf(value) !== undefined ||
      ['node', 'pod', 'volume'].includes(parseTarget(value).kind) ||
      [...targetRoles, 'supervisor', 'machine'].includes(value)),
}

function group(...samples: readonly (readonly string[])[]): FaultParameter<readonly string[]> {
  const isName = (name: unknown) => name === 'rest' || name === 'api' || processOrRole.accepts(name)
  const accepts = (value: unknown) => Array.isArray(value) && value.every(isName)
  return { samples, expected: 'a list of targets, which may include rest and api', accepts }
}

const hourMs = 3_600_000
const percent = wholeNumber(0, 100, [5, 30, 60])
const delayMs = wholeNumber(0, hourMs, [10, 40, 150, 600])
const dayMs = 24 * hourMs
const rotationSteps = Array.from({ length: 42 }, (_, at) => at + 1)
const clockStepsMs = [20_000, -20_000, 2 * hourMs, -2 * hourMs, 300 * dayMs, 800 * dayMs, -800 * dayMs]

/** A name that is listed twice is generated twice as often. */
export const faultOperationNames = (
  [
    [4, ['add member', 'remove member', 'replace member', 'lose majority', 'recover needlessly', 'restore']],
    [4, ['kill recovery', 'restore twice']],
    [2, ['lose minority', 'upgrade', 'kill upgrade', 'isolate upgrade', 'change address']],
    [1, ['add node', 'remove node', 'renew certificates', 'rotate']],
  ] as const
).flatMap(([weight, names]) => Array.from({ length: weight }, () => names).flat())

/**
 * The code that applies faults. Each driver must implement the kinds that list it, and refuses all others.
 */
export type FaultDriverName =
  /** A cluster whose pods are real containers: `active/wanted-state.ts` and `cluster/network/`. */
  | 'real-pods'
  /** A cluster whose pods are simulated, in memory or under a supervisor: `active/pods.ts`. */
  | 'simulated-pods'
  /** The `test` of a deployed application, through the API: `harness/real/rollout/disruptions.ts`. */
  | 'application'
  /** A real process that impairs its own links, disk or clock: `impairments/`. */
  | 'fault-port'
  /** The store members of `skedia check`, which also have a fault port: `harness/real/members-target.ts`. */
  | 'members'
  /** `simulate()` and `npm run sim`: `harness/sim/faults/sim-target.ts`. */
  | 'simulation'
  /**
   * The machine under a cluster, in the tests of a cluster's life:
   * `harness/workloads/life/machine-target.ts`.
   */
  | 'life'

/**
 * What a fault does to the processes or the packets of its target. Reports use it to say what a run has
 * tested, and operations use it to find out whether a process can work. `other` neither stops nor cuts off
 * the target as a whole.
 */
type Harm = 'crash' | 'power-loss' | 'freeze' | 'partition' | 'bad-network' | 'other'

type KindRow = {
  readonly fields?: Record<string, FaultParameter<unknown>>
} & ( // No run of a user's application can have these kinds, so they need no witness.
  | { readonly drivers: readonly ('simulation' | 'life')[]; readonly harm?: Harm; readonly witness?: Witness }
  | {
      readonly drivers: readonly Exclude<FaultDriverName, 'real-pods' | 'simulated-pods'>[]
      readonly harm?: Harm
      readonly witness: Witness
    }
  | {
      readonly drivers: readonly ['real-pods', ...FaultDriverName[]]
      readonly harm: Harm
      readonly witness: Witness
      /** The targets that a user can name. */
      readonly takes: readonly FaultTarget['kind'][]
      /** Follows the name of the target in `skedia status`. */
      readonly state: string
    }
)

/**
 * Every kind of fault. The `Fault` type, the validation and generation of schedules, and the cases that the
 * compiler demands of each driver all follow from this table.
 */
export const faultKinds = {
  /** SIGKILL. The process, or the containers of the pod, start again when the fault ends. */
  kill: {
    drivers: ['real-pods', 'simulated-pods', 'members', 'simulation', 'life'],
    harm: 'crash',
    witness: 'stayed-down',
    takes: ['process', 'pod'],
    state: 'is down',
  },
  /** SIGTERM. */
  stop: { drivers: ['simulation', 'life'] },
  /** A machine or node falls silent and loses its memory. Its files stay, synced or not. */
  'power-off': {
    drivers: ['real-pods', 'simulated-pods'],
    harm: 'power-loss',
    witness: 'stayed-down',
    takes: ['machine', 'node'],
    state: 'has no power',
  },
  /** A kill, or the power-off of a machine or node, that also loses the data that was not synced. */
  'power-cut': {
    drivers: ['real-pods', 'members', 'simulation', 'life'],
    harm: 'power-loss',
    witness: 'stayed-down',
    takes: ['machine', 'node'],
    state: 'has no power after a power cut',
  },
  /** SIGSTOP. */
  pause: {
    drivers: ['real-pods', 'simulated-pods', 'members', 'simulation', 'life'],
    harm: 'freeze',
    witness: 'no-cpu-time',
    takes: ['process', 'machine', 'node', 'pod'],
    state: 'is frozen',
  },

  /** Cuts the links between the target and everything else. */
  isolate: {
    fields: { direction: choiceParameter(['both', 'both', 'inbound', 'outbound']) },
    drivers: ['real-pods', 'simulated-pods', 'fault-port', 'simulation', 'life'],
    harm: 'partition',
    witness: 'dropped-packets',
    takes: ['process', 'machine', 'node', 'pod'],
    state: 'is cut off',
  },
  /** Separates two groups: the target with the next `size - 1` of its kind, and the rest of that kind. */
  partition: {
    fields: { size: wholeNumber(1, 6, [1]) },
    drivers: ['real-pods', 'simulated-pods', 'fault-port', 'simulation'],
    harm: 'partition',
    witness: 'dropped-packets',
    takes: ['process', 'machine', 'node', 'pod'],
    state: 'separates',
  },
  /**
   * How a schedule spells a `partition` into named groups: the target `with` others, and the group `from`.
   */
  split: {
    fields: { with: group([]), from: group(['rest']) },
    drivers: [],
    harm: 'partition',
    witness: 'dropped-packets',
  },
  /** Two halves of the members reach each other only through the target. */
  bridge: { drivers: ['fault-port', 'simulation'], witness: 'counted-hits', harm: 'partition' },
  /** Each member reaches a different majority. */
  ring: { drivers: ['fault-port', 'simulation'], witness: 'counted-hits', harm: 'partition' },
  /** Cuts one direction of one link. Raft messages are lost. */
  cut: {
    fields: { to: processOrRole },
    drivers: ['fault-port', 'simulation'],
    witness: 'counted-hits',
    harm: 'partition',
  },
  /** Like `cut`, but Raft messages arrive when the fault ends. */
  clog: { fields: { to: processOrRole }, drivers: ['simulation'] },
  drop: {
    fields: { percent },
    drivers: ['real-pods', 'simulation'],
    harm: 'bad-network',
    witness: 'dropped-packets',
    takes: ['machine', 'node', 'pod'],
    state: 'loses packets',
  },
  delay: {
    fields: { delayMs },
    drivers: ['real-pods', 'fault-port', 'simulation'],
    harm: 'bad-network',
    witness: 'delayed-packets',
    takes: ['machine', 'node', 'pod'],
    state: 'has a slow network',
  },
  duplicate: { fields: { percent }, drivers: ['simulation'] },
  reorder: { fields: { percent }, drivers: ['simulation'] },
  /** Resets all of the target's connections, including client connections. */
  reset: { drivers: ['simulation'] },
  /** An apiserver's store watches stall, while its reads and writes continue. */
  'stale-apiserver': { drivers: ['simulation'] },

  /** Each sync takes `delayMs` longer. */
  'slow-disk': { fields: { delayMs }, drivers: ['fault-port', 'simulation'], witness: 'counted-hits' },
  /** No sync returns until the fault ends. The process keeps running. */
  'hung-disk': { drivers: ['fault-port', 'simulation'], witness: 'counted-hits' },
  /** Writes fail with ENOSPC. */
  'full-disk': {
    drivers: ['real-pods', 'members', 'simulation', 'life'],
    harm: 'other',
    witness: 'refused-write',
    takes: ['machine', 'node', 'pod', 'volume'],
    state: 'has a full volume',
  },
  /** Syncs fail with EIO. */
  'disk-error': { drivers: ['simulation'] },
  /** The member restarts with a flipped bit in the middle of its WAL, or a pod with one in its volume. */
  'bit-flip': {
    drivers: ['real-pods', 'simulation'],
    harm: 'crash',
    witness: 'flipped-bit',
    takes: ['machine', 'node', 'pod', 'volume'],
    state: 'has a flipped bit',
  },

  /** The wall clock jumps, and jumps back at the end. */
  'clock-jump': {
    fields: { offsetMs: wholeNumber(-1e12, 1e12, [2000, -2000, hourMs, -hourMs]) },
    drivers: ['fault-port', 'simulation'],
    witness: 'counted-hits',
  },
  /** Clocks and timers run at this rate; 100 is true time. */
  'clock-drift': {
    fields: { ratePercent: wholeNumber(1, 1000, [10, 50, 95, 105, 200]) },
    drivers: ['fault-port', 'simulation'],
    witness: 'counted-hits',
  },
  /** Timers fire up to `delayMs` late, so that other events come between two steps of the process. */
  'late-timers': { fields: { delayMs: wholeNumber(0, hourMs, [1, 5, 30]) }, drivers: ['simulation'] },

  // Planned disruptions of an application. Each ends when the old pods are gone and the new ones are ready.
  /** `kubectl delete pod`, with the pod's grace period. */
  delete: { drivers: ['application'], witness: 'replaced-pods' },
  /** `kubectl rollout restart` of a target such as `deployment/web`. */
  restart: { drivers: ['application'], witness: 'replaced-pods' },
  /** `kubectl drain`. A pod that can run on no other node waits for the fault's duration. */
  drain: { drivers: ['application'], witness: 'replaced-pods' },
  /** `helm upgrade` or new manifests. For the target `machine`, a new release of Skedia itself. */
  upgrade: { drivers: ['application', 'life'], witness: 'replaced-pods' },

  // Events in the life of a cluster, for the target `machine`. See harness/workloads/life/.
  /** `skedia down`, and a boot with empty memory. */
  reboot: { drivers: ['life'] },
  /** `skedia down` and `skedia up`. */
  'down-and-up': { drivers: ['life'] },
  /** `skedia rotate`, which is interrupted after `steps` of its steps. A default cluster has about forty. */
  rotate: {
    fields: {
      by: choiceParameter(['nothing', 'kill', 'power-cut']),
      steps: wholeNumber(1, 1000, rotationSteps),
    },
    drivers: ['life'],
  },
  /** The wall clock jumps and stays there. From 275 days on, that makes the certificates due for renewal. */
  'clock-step': { fields: { offsetMs: wholeNumber(-1e12, 1e12, clockStepsMs) }, drivers: ['life'] },
  'no-inodes': { drivers: ['life'] },
  'read-only-disk': { drivers: ['life'] },
  /** The disk of this directory of the cluster is not mounted after a reboot. */
  'absent-disk': { fields: { directory: choiceParameter(['data', 'nodes']) }, drivers: ['life'] },
  /** Secrets fill the store up to its quota. */
  'full-store': { drivers: ['life'] },
  /** The stopped cluster's directory is moved, or copied if `keepsOld` is set. */
  'move-directory': { fields: { keepsOld: choiceParameter([false, true]) }, drivers: ['life'] },
  /** The directory of the target, a member or a node, is reverted to an older copy. */
  'old-copy': { drivers: ['life'] },
  /** A webhook that fails closed has no pods, or a policy fails to evaluate. */
  'broken-admission': {
    fields: { by: choiceParameter(['webhook', 'policy']), of: choiceParameter(['pods', 'everything']) },
    drivers: ['life'],
  },
  /** Unknown to Skedia, a firewall blocks the connections from one member to another's peer port. */
  firewall: { fields: { to: processOrRole }, drivers: ['life'] },

  // Administrative operations, which are not undone.
  'transfer-leadership': { drivers: ['simulation'] },
  defragment: { drivers: ['simulation'] },
  'add-member': { drivers: ['simulation'] },
  'remove-member': { drivers: ['simulation'] },
  'replace-member': { drivers: ['simulation'] },
  'move-member': { drivers: ['simulation'] },

  // These have no driver, because the one workload or test that draws each of them also carries it out.
  /** A command that the user types, whether or not it fits the state of its target. Nothing undoes it. */
  command: {
    fields: {
      action: choiceParameter(['kill', 'pause', 'cut', 'power-off', 'start', 'resume', 'heal', 'heal-all']),
    },
    drivers: [],
  },
  /** `seed` selects the operation's details, and the step at which another fault interrupts it. */
  operation: {
    fields: { name: choiceParameter(faultOperationNames), seed: wholeNumber(0, 2 ** 31, [0]) },
    drivers: [],
  },
  /** The process can open no file or socket. */
  'no-descriptors': { drivers: [] },
  /** Each write to a file, including a log, blocks its thread until the fault ends. */
  'hung-writes': { drivers: [] },
} satisfies Record<string, KindRow>

export type FaultKind = keyof typeof faultKinds

/** The kinds that a driver must implement. */
export type KindOf<D extends FaultDriverName> = {
  [Kind in FaultKind]: D extends (typeof faultKinds)[Kind]['drivers'][number] ? Kind : never
}[FaultKind]

type FieldsOf<Row> = Row extends { readonly fields: infer Fields }
  ? { readonly [Name in keyof Fields]: Fields[Name] extends FaultParameter<infer T> ? T : never }
  : unknown

/** What a fault does, such as `{ kind: 'delay', delayMs: 40 }`. */
export type FaultEffect<K extends FaultKind = FaultKind> = {
  [Kind in K]: { readonly kind: Kind } & FieldsOf<(typeof faultKinds)[Kind]>
}[K]

/**
 * A fault that lasts until its caller ends it. If it has a duration, the target may also end it by itself,
 * some time after that duration.
 */
export type UntimedFault = FaultEffect & { readonly target: ProcessOrRole; readonly durationMs?: number }

export type Fault = FaultEffect & {
  readonly target: ProcessOrRole
  /** From the start of the run. */
  readonly atMs: number
  /** Delays the fault until this trigger first fires after `atMs`. */
  readonly when?: Trigger
  readonly durationMs: number
}

/** In order of `atMs`. Faults may overlap. */
export type Schedule = readonly Fault[]

/** A schedule as a user may write it, in which an `isolate` without a `direction` means `both`. */
export type WrittenSchedule = readonly (Fault | Omit<Extract<Fault, { kind: 'isolate' }>, 'direction'>)[]

/** A fault as it was injected. */
export interface Injection {
  readonly fault: Fault
  /** The processes that the fault hit, with roles resolved. */
  readonly targets: readonly string[]
  /** When the fault was seen to have taken effect. */
  readonly startMs: number
  readonly endMs: number
  /** Evidence that it took effect, such as `41 frames lost`, if there is any. */
  readonly evidence?: string | undefined
  /** Set once the fault has ended, by a target that watches its faults. */
  readonly witness?: WitnessReport | undefined
}

/** Look up by any string, because a user or a newer release can name a kind that has no row. */
const rows: ReadonlyMap<string, KindRow> = new Map(Object.entries(faultKinds))

export function fieldsOfKind(kind: string): Record<string, FaultParameter<unknown>> {
  return rows.get(kind)?.fields ?? {}
}

export function witnessOfKind(kind: string): Witness | undefined {
  return rows.get(kind)?.witness
}

export function hasHarm(kind: string, ...harms: readonly Harm[]): boolean {
  return harms.some((harm) => harm === rows.get(kind)?.harm)
}

export function isAppliedBy<D extends FaultDriverName, F extends { readonly kind: string }>(
  driver: D,
  fault: F,
): fault is F & { readonly kind: KindOf<D> } {
  return rows.get(fault.kind)?.drivers.some((one) => one === driver) ?? false
}

/** Fills in the defaults. Whatever is invalid stays as it is, for `faultFlawOf` to report. */
export function completed(schedule: WrittenSchedule): Schedule {
  return schedule.map((fault) => (fault?.kind === 'isolate' ? { direction: 'both', ...fault } : fault))
}

/**
 * Says what is wrong with a fault that a user has written. `more` are further fields that the fault must
 * have.
 */
export function faultFlawOf(
  fault: UntimedFault,
  more?: Record<string, FaultParameter<unknown>>,
): string | undefined {
  if (!rows.has(fault?.kind)) return 'there is no such kind of fault'
  const fields = Object.entries({ ...fieldsOfKind(fault.kind), target: processOrRole, ...more })
  const flawed = fields.find(([name, { accepts }]) => !accepts(Reflect.get(fault, name)))
  return flawed && `${flawed[0]} must be ${flawed[1].expected}`
}

/** For example `at 1.250 s: isolate leader (direction both) for 400 ms`. */
export function describeFault(fault: Fault): string {
  const { atMs, when, durationMs, ...untimed } = fault
  const time = `${(atMs / 1000).toFixed(3)} s`
  const start = when === undefined ? `at ${time}` : `from ${time}, when ${triggers[when]}`
  return `${start}: ${describeUntimed(untimed)} for ${durationMs} ms`
}

/** For example `isolate leader (direction both)`. */
export function describeUntimed({ kind, target, ...rest }: UntimedFault): string {
  const details = Object.entries(rest).map(([name, value]) => String(value) && ` (${name} ${String(value)})`)
  return `${kind} ${target === 'trigger' ? 'it' : target}${details.join('')}`
}

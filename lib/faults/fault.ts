/**
 * Faults as plain data. A schedule is a list of them. fast-check generates and shrinks it, it is saved as
 * JSON, and it runs both in the simulation and on real processes.
 */
import { parseTarget, processKindOf } from './active/fault-target.ts'

/**
 * A process name (`m2`, `a1`), one of `roles`, which is resolved when the fault begins, or a machine, node,
 * pod or volume as in `active/fault-target.ts`.
 */
export type ProcessOrRole = string

export const roles: readonly ProcessOrRole[] = [
  // Members of the store.
  'leader',
  'follower',
  'other-follower',
  'members',
  // The first one that has no fault.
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
export interface Parameter<T> {
  readonly samples: readonly T[]
  /** Completes "must be …". */
  readonly expected: string
  readonly accepts: (value: unknown) => boolean
}

export function choice<const T>(samples: readonly T[]): Parameter<T> {
  const expected = `one of ${[...new Set(samples)].join(', ')}`
  return { samples, expected, accepts: (value) => samples.some((sample) => sample === value) }
}

export function wholeNumber(min: number, max: number, samples: readonly number[]): Parameter<number> {
  const accepts = (value: unknown) => Number.isInteger(value) && Number(value) >= min && Number(value) <= max
  return { samples, expected: `a whole number from ${min} to ${max}`, accepts }
}

export const processOrRole: Parameter<ProcessOrRole> = {
  samples: ['leader'],
  expected: `a process such as m1, node/NAME, pod/NAME, pvc/NAME, or one of ${roles.join(', ')}`,
  accepts: (value) =>
    typeof value === 'string' &&
    (processKindOf(value) !== undefined ||
      ['node', 'pod', 'volume'].includes(parseTarget(value).kind) ||
      [...roles, 'supervisor', 'machine'].includes(value)),
}

function group(...samples: readonly (readonly string[])[]): Parameter<readonly string[]> {
  const isName = (name: unknown) => name === 'rest' || name === 'api' || processOrRole.accepts(name)
  const accepts = (value: unknown) => Array.isArray(value) && value.every(isName)
  return { samples, expected: 'a list of targets, which may include rest and api', accepts }
}

const hourMs = 3_600_000
const percent = wholeNumber(0, 100, [5, 30, 60])
const delayMs = wholeNumber(0, hourMs, [10, 40, 150, 600])
const dayMs = 24 * hourMs

/** A name that is listed twice is generated twice as often. */
export const operationNames = (
  [
    [4, ['add member', 'remove member', 'replace member', 'lose majority', 'recover needlessly', 'restore']],
    [4, ['kill recovery', 'restore twice']],
    [2, ['lose minority', 'upgrade', 'kill upgrade', 'isolate upgrade', 'change address']],
    [1, ['add node', 'remove node', 'renew certificates', 'rotate']],
  ] as const
).flatMap(([weight, names]) => Array.from({ length: weight }, () => names).flat())

/**
 * Every kind of fault, with its fields. The `Fault` type, the validation of saved schedules and the
 * generation of new ones all follow from this table.
 */
export const faultKinds = {
  /** SIGKILL. The process starts again when the fault ends. */
  kill: {},
  /** SIGTERM. */
  stop: {},
  /** A kill, or the power-off of a machine or node, that also loses the data that was not synced. */
  'power-cut': {},
  /** A machine or node falls silent and loses its memory. Its files stay, synced or not. */
  'power-off': {},
  /** SIGSTOP. */
  pause: {},
  /** The process can open no file or socket. */
  'no-descriptors': {},

  /** Cuts the links between the target and all other processes. */
  isolate: { direction: choice(['both', 'both', 'inbound', 'outbound']) },
  /** The target and the next `size - 1` members are cut off from the other members. */
  partition: { size: wholeNumber(1, 6, [1]) },
  /** A partition into two chosen groups: the target `with` some others, and the group `from`. */
  split: { with: group([]), from: group(['rest']) },
  /** Two halves of the members reach each other only through the target. */
  bridge: {},
  /** Each member reaches a different majority. */
  ring: {},
  /** Cuts one direction of one link. Raft messages are lost. */
  cut: { to: processOrRole },
  /** Like `cut`, but Raft messages arrive when the fault ends. */
  clog: { to: processOrRole },
  drop: { percent },
  duplicate: { percent },
  reorder: { percent },
  delay: { delayMs },
  /** Resets all of the target's connections, including client connections. */
  reset: {},
  /** An apiserver's store watches stall, while its reads and writes continue. */
  'stale-apiserver': {},

  /** Each sync takes `delayMs` longer. */
  'slow-disk': { delayMs },
  /** No sync returns until the fault ends. The process keeps running. */
  'hung-disk': {},
  /** Each write to a file, including a log, blocks its thread until the fault ends. */
  'hung-writes': {},
  /** Writes fail with ENOSPC. */
  'full-disk': {},
  /** Syncs fail with EIO. */
  'disk-error': {},
  /** The member restarts with a flipped bit in the middle of its WAL, or a pod with one in its volume. */
  'bit-flip': {},

  /** The wall clock jumps, and jumps back at the end. */
  'clock-jump': { offsetMs: wholeNumber(-1e12, 1e12, [2000, -2000, hourMs, -hourMs]) },
  /** Clocks and timers run at this rate; 100 is true time. */
  'clock-drift': { ratePercent: wholeNumber(1, 1000, [10, 50, 95, 105, 200]) },
  /** Timers fire up to `delayMs` late, so that other events come between two steps of the process. */
  'late-timers': { delayMs: wholeNumber(0, hourMs, [1, 5, 30]) },

  // Events in the life of a cluster, for the target `machine`. See harness/workloads/life/.
  /** `skedia down`, and a boot with empty memory. */
  reboot: {},
  /** `skedia down` and `skedia up`. */
  'down-and-up': {},
  upgrade: {},
  /**
   * `skedia rotate`, which is interrupted after this many of its steps. A default cluster has about forty.
   */
  rotate: {
    by: choice(['nothing', 'kill', 'power-cut']),
    steps: wholeNumber(
      1,
      1000,
      Array.from({ length: 42 }, (_, at) => at + 1),
    ),
  },
  /** The wall clock jumps and stays there. From 275 days on, that makes the certificates due for renewal. */
  'clock-step': {
    offsetMs: wholeNumber(-1e12, 1e12, [
      20_000,
      -20_000,
      2 * hourMs,
      -2 * hourMs,
      300 * dayMs,
      800 * dayMs,
      -800 * dayMs,
    ]),
  },
  'no-inodes': {},
  'read-only-disk': {},
  /** The disk of this directory of the cluster is not mounted after a reboot. */
  'absent-disk': { directory: choice(['data', 'nodes']) },
  /** Secrets fill the store up to its quota. */
  'full-store': {},
  /** The stopped cluster's directory is moved, or copied if `keepsOld` is set. */
  'move-directory': { keepsOld: choice([false, true]) },
  /** The directory of the target, a member or a node, is put back from an older copy. */
  'old-copy': {},
  /** A webhook that fails closed has no pods, or a policy fails to evaluate. */
  'broken-admission': { by: choice(['webhook', 'policy']), of: choice(['pods', 'everything']) },
  /** Unknown to Skedia, a firewall blocks the connections from one member to another's peer port. */
  firewall: { to: processOrRole },
  /** A command that the user types, whether or not it fits the state of its target. Nothing undoes it. */
  command: { action: choice(['kill', 'pause', 'cut', 'power-off', 'start', 'resume', 'heal', 'heal-all']) },
  /** `seed` selects the operation's details, and the step at which another fault interrupts it. */
  operation: { name: choice(operationNames), seed: wholeNumber(0, 2 ** 31, [0]) },

  // Administrative operations, which are not undone.
  'transfer-leadership': {},
  defragment: {},
  'add-member': {},
  'remove-member': {},
  'replace-member': {},
  'move-member': {},
} satisfies Record<string, Record<string, Parameter<unknown>>>

export type FaultKind = keyof typeof faultKinds

type FieldsOf<Row> = { readonly [Name in keyof Row]: Row[Name] extends Parameter<infer T> ? T : never }

/** What a fault does, such as `{ kind: 'delay', delayMs: 40 }`. */
export type FaultEffect<K extends FaultKind = FaultKind> = {
  [Kind in K]: { readonly kind: Kind } & FieldsOf<(typeof faultKinds)[Kind]>
}[K]

/** A fault that lasts until its caller ends it. If it has a duration, a target may end it some time later. */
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

/** A fault as it was injected. */
export interface Injection {
  readonly fault: Fault
  /** The processes that it hit, with roles resolved. */
  readonly targets: readonly string[]
  /** When it was seen to have taken effect. */
  readonly startMs: number
  readonly endMs: number
  /** Evidence that it took effect, such as `41 frames lost`, if there is any. */
  readonly evidence?: string | undefined
}

/** Says what is wrong with a fault that a user has written. `more` are further fields that it needs. */
export function flawOf(fault: UntimedFault, more?: Record<string, Parameter<unknown>>): string | undefined {
  if (!Object.hasOwn(faultKinds, fault?.kind)) return 'there is no such kind of fault'
  const fields = Object.entries<Parameter<unknown>>({
    ...faultKinds[fault.kind],
    target: processOrRole,
    ...more,
  })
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

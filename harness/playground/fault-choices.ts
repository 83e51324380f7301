/** The faults that the playground offers, with what each can hit. Used in Node and in the page. */
import type { KindOf } from '../../lib/faults/fault.ts'

interface FaultChoice {
  readonly group: 'Processes and machines' | 'Network' | 'Disks' | 'Clocks' | 'Administration'
  /** The first letters of the processes that it can hit. The kubelet's name, `n`, also names its machine. */
  readonly takes: string
  readonly effect: string
}

const choice = (group: FaultChoice['group'], takes: string, effect: string): FaultChoice => ({
  group,
  takes,
  effect,
})

/**
 * The simulation's faults that the page lacks. Its `cut` already holds the messages, as `clog` would. Its
 * machines are fixed and each has one member, so the membership cannot change.
 */
type OmittedKind = 'clog' | 'add-member' | 'remove-member' | 'replace-member' | 'move-member'

export const faultChoices = {
  kill: choice('Processes and machines', 'macsn', 'The process dies at once, as after SIGKILL.'),
  stop: choice('Processes and machines', 'macsn', 'The process shuts down gracefully, as after SIGTERM.'),
  pause: choice('Processes and machines', 'macsn', 'The process freezes, and its connections stay open.'),
  'power-off': choice('Processes and machines', 'n', 'The machine falls silent, and its pods are gone.'),
  'power-cut': choice(
    'Processes and machines',
    'n',
    'The machine loses power, and with it the writes that it had not synced.',
  ),
  isolate: choice('Network', 'macsn', 'The process can reach nothing, or nothing can reach it.'),
  partition: choice(
    'Network',
    'm',
    'This member and the next ones, up to the size, are separated from the rest.',
  ),
  bridge: choice('Network', 'm', 'Two halves of the members reach each other only through this one.'),
  ring: choice('Network', 'm', 'Each of five members reaches a different majority.'),
  cut: choice('Network', 'm', 'One direction of one link carries nothing until the fault ends.'),
  delay: choice('Network', 'm', 'Messages between this member and the others arrive late.'),
  drop: choice('Network', 'macsn', 'Some of the messages to and from the process are lost.'),
  duplicate: choice('Network', 'm', 'Some Raft messages arrive twice.'),
  reorder: choice('Network', 'm', 'Some Raft messages are overtaken by later ones.'),
  reset: choice('Network', 'macsn', 'All connections of the process are reset, once.'),
  'stale-apiserver': choice(
    'Network',
    'a',
    'The watches of the apiserver stall, while its reads and writes go on.',
  ),
  'slow-disk': choice('Disks', 'm', 'Each sync takes longer.'),
  'hung-disk': choice('Disks', 'm', 'No sync returns.'),
  'full-disk': choice('Disks', 'm', 'Writes fail, because there is no space left.'),
  'disk-error': choice('Disks', 'm', 'Syncs fail with an I/O error.'),
  'bit-flip': choice('Disks', 'm', 'The member restarts with a flipped bit in its write-ahead log.'),
  'clock-jump': choice('Clocks', 'm', 'The wall clock jumps.'),
  'clock-drift': choice('Clocks', 'm', 'Clocks and timers run at another rate. 100 is true time.'),
  'late-timers': choice('Clocks', 'macsn', 'Some timers fire late.'),
  'transfer-leadership': choice(
    'Administration',
    'm',
    'The leader hands over to this member, or to another if this one leads.',
  ),
  defragment: choice('Administration', 'm', 'The member rewrites its data, and keeps serving meanwhile.'),
} satisfies Record<Exclude<KindOf<'simulation'>, OmittedKind> | 'power-off', FaultChoice>

export type OfferedKind = keyof typeof faultChoices

export const offeredKinds: readonly OfferedKind[] = Object.keys(faultChoices).filter(isOfferedKind)

export function isOfferedKind(kind: unknown): kind is OfferedKind {
  return typeof kind === 'string' && Object.hasOwn(faultChoices, kind)
}

/** The processes that a fault of this kind can hit. */
export function possibleTargets(kind: OfferedKind, machines: number): readonly string[] {
  return faultChoices[kind].takes
    .split('')
    .flatMap((letter) => Array.from({ length: machines }, (_, index) => `${letter}${index + 1}`))
}

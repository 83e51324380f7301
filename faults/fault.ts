/**
 * Faults as plain data. A schedule is a list of them. fast-check generates and shrinks it, it is saved as
 * JSON, and it runs both in the simulation and on real processes.
 */

/**
 * A process name (`m2`, `a1`), or a role that is resolved when the fault starts: the store's `leader`, a
 * `follower`, all `members`, the `lease-holders` among controller-managers and schedulers, or the process
 * that fired the `trigger`.
 */
export type Target = string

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
} as const

export type Trigger = keyof typeof triggers

/** What a fault does to its target. Network faults act on the links to the other processes of the cluster. */
export type FaultEffect =
  /** SIGKILL, SIGTERM, loss of unsynced data, or SIGSTOP. The process runs again afterwards. */
  | { readonly kind: 'kill' | 'stop' | 'power-cut' | 'pause' }
  | { readonly kind: 'isolate'; readonly direction: 'both' | 'inbound' | 'outbound' }
  /** The target and the next `size - 1` members are cut off from the other members. */
  | { readonly kind: 'partition'; readonly size: number }
  /**
   * `bridge`: two halves reach each other only through the target. `ring`: each member sees another majority.
   */
  | { readonly kind: 'bridge' | 'ring' }
  /** One direction of one link. `cut` drops Raft messages; `clog` delays them until the fault ends. */
  | { readonly kind: 'cut' | 'clog'; readonly to: Target }
  | { readonly kind: 'drop' | 'duplicate' | 'reorder'; readonly percent: number }
  | { readonly kind: 'delay' | 'slow-disk'; readonly delayMs: number }
  /** Timers fire up to `delayMs` late, so that other events come between two steps of the process. */
  | { readonly kind: 'late-timers'; readonly delayMs: number }
  /** Resets all of the target's connections, including client connections. */
  | { readonly kind: 'reset' }
  /** ENOSPC, EIO from fdatasync, or a restart with a flipped bit in the middle of the WAL. */
  | { readonly kind: 'full-disk' | 'disk-error' | 'bit-flip' }
  /** No sync returns until the fault ends. */
  | { readonly kind: 'hung-disk' }
  /** The wall clock jumps, and jumps back at the end. */
  | { readonly kind: 'clock-jump'; readonly offsetMs: number }
  /** Clocks and timers run at this rate; 100 is true time. */
  | { readonly kind: 'clock-drift'; readonly ratePercent: number }
  /** Administrative operations, which are not undone. */
  | {
      readonly kind:
        | 'transfer-leadership'
        | 'defragment'
        | 'add-member'
        | 'remove-member'
        | 'replace-member'
        | 'move-member'
    }
  /** An apiserver's store watches stall, while its reads and writes continue. */
  | { readonly kind: 'stale-apiserver' }

export type FaultKind = FaultEffect['kind']

export type Fault = FaultEffect & {
  readonly target: Target
  /** From the start of the run. */
  readonly atMs: number
  /** Delays the fault until this trigger first fires after `atMs`. */
  readonly when?: Trigger
  readonly durationMs: number
}

/** In order of `atMs`. Faults may overlap. */
export type Schedule = readonly Fault[]

/** A fault that is ready to be injected. */
export interface Injector {
  /** Returns a function that removes only this fault, or undefined if the fault had no target. */
  begin(): (() => void) | undefined
}

/** For example `at 1.250 s: isolate leader (direction both) for 400 ms`. */
export function describeFault(fault: Fault): string {
  const { kind, target, atMs, when, durationMs, ...rest } = fault
  const time = `${(atMs / 1000).toFixed(3)} s`
  const start = when === undefined ? `at ${time}` : `from ${time}, when ${triggers[when]}`
  const details = Object.entries(rest).map(([name, value]) => ` (${name} ${String(value)})`)
  return `${start}: ${kind} ${target === 'trigger' ? 'it' : target}${details.join('')} for ${durationMs} ms`
}

/** Judges a member's disk by its oldest pending write. */
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'

export type DiskState = 'working' | 'stalled' | 'overtaken'

interface Member {
  readonly role: { readonly kind: string }
  readonly log: {
    readonly oldestPendingSinceMs: number | undefined
    readonly overtakenSinceMs: number | undefined
  }
}

/** Members that share a disk stall together, and then their clients gain nothing by moving. */
export function diskStateOf({ role, log }: Member, nowMs: number, slowdown: number): DiskState {
  const isOlder = (sinceMs: number | undefined, deadlineMs: number): boolean =>
    sinceMs !== undefined && nowMs - sinceMs > stretchMs(deadlineMs, slowdown)
  if (isOlder(log.overtakenSinceMs, deadlinesMs.ping)) return 'overtaken'
  if (!isOlder(log.oldestPendingSinceMs, deadlinesMs.stall)) return 'working'
  // A follower that acknowledges nothing may never learn what the others have committed.
  return role.kind === 'leader' ? 'stalled' : 'overtaken'
}

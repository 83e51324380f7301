/** Judges a member's disk by its oldest pending write. `RaftNode.disk` defines the states. */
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

/**
 * Returns the disk's state. Clients leave a member only if it is `overtaken`. If all members share a stalled
 * disk, no member overtakes the leader, so the leader keeps its clients.
 */
export function diskStateOf({ role, log }: Member, nowMs: number, slowdown: number): DiskState {
  const isOlder = (sinceMs: number | undefined, deadlineMs: number): boolean =>
    sinceMs !== undefined && nowMs - sinceMs > stretchMs(deadlineMs, slowdown)
  if (isOlder(log.overtakenSinceMs, deadlinesMs.ping)) return 'overtaken'
  if (!isOlder(log.oldestPendingSinceMs, deadlinesMs.stall)) return 'working'
  // Treat a stalled follower as overtaken, because it may never learn what the other members have committed.
  return role.kind === 'leader' ? 'stalled' : 'overtaken'
}

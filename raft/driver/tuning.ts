/**
 * Raft timeouts and limits.
 *
 * A follower campaigns after a random timeout in [E, 1.5 E), where E is `electionTimeoutMs`. With three
 * members, the first of the two followers times out after about 1.17 E. The narrow range keeps the slowest
 * failover (1.5 E plus two round trips) under half a second. Split votes stay rare because a member postpones
 * its own campaign after granting a vote. An idle leader's failure takes up to `idleHeartbeatMs` longer to
 * notice, which still lets a write complete within a second. `timing.ts` stretches all of these when needed.
 */
import type { RaftCoreOptions } from '../state.ts'

export interface RaftTuning {
  readonly heartbeatMs: number
  /** The heartbeat interval without traffic, unless `heartbeatMs` is longer. */
  readonly idleHeartbeatMs: number
  /** Must be at least three heartbeats, so that one lost heartbeat cannot start an election. */
  readonly electionTimeoutMs: number
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
  /** Approximate size limit of an append. A larger entry is sent alone. */
  readonly maxMessageBytes: number
  /** Proposals are rejected as `busy` while uncommitted entries exceed this size. */
  readonly maxUncommittedBytes: number
  /** Approximate size of an apply batch. The driver yields to the event loop between batches. */
  readonly maxApplyBytes: number
  /** Maximum delay for non-urgent appends; see `pacing.ts`. */
  readonly pacingDelayMs: number
  /** Number of applied entries that triggers a checkpoint. */
  readonly snapshotEntries: number
  /** Number of logged bytes that triggers a checkpoint. Bounds the replay after a crash. */
  readonly snapshotBytes: number
  /** Entries kept before the durable index, so that a lagging follower can catch up without a snapshot. */
  readonly catchUpEntries: number
  /** Size limit for `catchUpEntries`. */
  readonly catchUpBytes: number
  /** Size of the in-memory log tail. Older entries are read from the WAL. */
  readonly heldLogBytes: number
  readonly walSegmentBytes: number
  readonly snapshotChunkBytes: number
  /** Combined rate limit for outgoing snapshots, which share disk and network with clients and the log. */
  readonly snapshotBytesPerSecond: number
  /** How long a read waits for a leader to confirm it. */
  readonly readTimeoutMs: number
  /** How long a forwarded command waits for a leader's response. */
  readonly forwardTimeoutMs: number
}

export const defaultTuning: RaftTuning = {
  heartbeatMs: 50,
  idleHeartbeatMs: 400,
  electionTimeoutMs: 260,
  maxInflightMessages: 256,
  maxInflightBytes: 16 * 1024 * 1024,
  maxMessageBytes: 1024 * 1024,
  maxUncommittedBytes: 64 * 1024 * 1024,
  maxApplyBytes: 256 * 1024,
  pacingDelayMs: 5,
  snapshotEntries: 10_000,
  snapshotBytes: 32 * 1024 * 1024,
  catchUpEntries: 5000,
  catchUpBytes: 16 * 1024 * 1024,
  heldLogBytes: 256 * 1024,
  walSegmentBytes: 8 * 1024 * 1024,
  snapshotChunkBytes: 256 * 1024,
  snapshotBytesPerSecond: 100 * 1024 * 1024,
  readTimeoutMs: 4000,
  forwardTimeoutMs: 4000,
}

/** Fills in defaults. @throws RangeError if a value is invalid or the timeouts are inconsistent */
export function completeTuning(given: Partial<RaftTuning> | undefined): RaftTuning {
  const tuning = { ...defaultTuning, ...given }
  for (const [name, value] of Object.entries(tuning)) {
    if (!(value > 0)) throw new RangeError(`raft tuning ${name}: expected a positive number, found ${value}`)
  }
  if (tuning.electionTimeoutMs < 3 * tuning.heartbeatMs) {
    throw new RangeError(
      `raft tuning: electionTimeoutMs (${tuning.electionTimeoutMs}) must be at least three times heartbeatMs ` +
        `(${tuning.heartbeatMs}), or one late heartbeat would start an election`,
    )
  }
  return tuning
}

export function coreOptions(tuning: RaftTuning): RaftCoreOptions {
  const { heartbeatMs, electionTimeoutMs, maxMessageBytes, maxInflightMessages } = tuning
  const { maxInflightBytes, maxUncommittedBytes, maxApplyBytes } = tuning
  return {
    heartbeatMs,
    idleHeartbeatMs: Math.max(heartbeatMs, tuning.idleHeartbeatMs),
    electionTimeoutMs,
    maxMessageBytes,
    maxInflightMessages,
    maxInflightBytes,
    maxUncommittedBytes,
    maxApplyBytes,
    pacingDelayMs: tuning.pacingDelayMs,
  }
}

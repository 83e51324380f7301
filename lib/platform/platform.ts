/**
 * All interfaces through which a component reaches the outside world. Modules receive them as arguments and
 * keep no global state, so many clusters or simulations can run in one process.
 */
import type { Clock } from './clock.ts'
import type { Crypto } from './crypto.ts'
import type { Disk } from './disk.ts'
import type { Files } from './files.ts'
import type { Log } from './log.ts'
import type { Metrics } from './metrics.ts'
import type { Network } from './network.ts'
import type { Processes } from './processes.ts'
import type { Random } from './random.ts'
import type { ElectionRecorder } from './recorder.ts'

export interface Platform {
  readonly clock: Clock
  readonly random: Random
  readonly crypto: Crypto
  readonly disk: Disk
  readonly files: Files
  readonly network: Network
  readonly processes: Processes
  readonly log: Log
  readonly metrics: Metrics
  /** If set, elections are recorded for the player. */
  readonly recorder?: ElectionRecorder | undefined
  /** If set, Raft reports each of its steps to it, for a check against the specification. */
  readonly trace?: ((event: object) => void) | undefined
  /**
   * Reports a bug or an unrecoverable error, such as a failed fsync. A process logs it and exits with 70, the
   * harness fails the run, and `startCluster()` rejects. The component must do nothing further.
   */
  readonly fatal: (error: Error) => void
}

/** A running component. */
export interface Component {
  /**
   * Shuts down gracefully, releasing Leases, sockets and locks. Idempotent. Resolves when all tasks have
   * ended.
   */
  close(): Promise<void>
}

/** A pod's queue entry. Only the queue modifies it. */
import type { PodInfo } from '../cache/pod-info.ts'

export interface QueuedPod {
  /** Replaced when the pod changes. */
  info: PodInfo
  /** When the pod last entered the queue, in monotonic milliseconds. */
  queuedAtMs: number
  /** When the pod was first seen, for latency metrics. */
  readonly firstSeenMs: number
  /** Order of arrival in the whole queue, which breaks ties. */
  sequence: number
  /** The number of scheduling attempts. */
  attempts: number
  /** Start of the latest attempt. The scheduling cycle sets it, for metrics. */
  attemptStartedMs?: number
  /** The total number of rejections, which determines the backoff. */
  rejections: number
  /** Consecutive errors. A rejection resets the count. */
  errors: number
  /** The plugins whose hints can requeue it. Empty after an error. */
  rejectedBy: ReadonlySet<string>
  /** The plugins of `rejectedBy` that returned `pending`. */
  pendingOn: ReadonlySet<string>
  /** Held back by a preEnqueue plugin. */
  isGated: boolean
  /** When the pod's backoff ends. */
  backoffUntilMs: number
}

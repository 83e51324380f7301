/** What a test in steps has observed. It is saved with the run. All times are on the history's clock. */
import type { FaultKind } from '../../../lib/faults/fault.ts'
import type { PodLife } from '../../../lib/trace/step-chart.ts'
import type { TimeSpan } from '../../../lib/trace/trace.ts'

/** The most that a step may cost. `any` is no limit. */
export interface StepLimits {
  readonly lostWrites: number | 'any'
  readonly failedRequests: number | 'any'
  /** The longest time between two successes of a client, with a failure in between. */
  readonly outageMs: number | 'any'
  /** A step that takes longer has not ended, and ends the test. */
  readonly stepTimeMs: number
}

export interface StepsRecord {
  /**
   * `replicas` is one writer on the host for each replica. A secondary refuses writes, so those writers count
   * as one client.
   */
  readonly clients: 'http' | 'commands' | 'replicas'
  readonly endpointLagMs: number
  /** The first is the period without any step. Each ends where the next begins. */
  readonly steps: readonly StepRecord[]
  readonly pods: readonly PodLife[]
  /** The periods in which a process of the test, the cluster or a pod got almost no CPU. */
  readonly starved: readonly TimeSpan[]
  /** The steps that were left out, in sentences. */
  readonly notes: readonly string[]
}

export interface StepRecord extends TimeSpan {
  /** Such as `delete primary (db-0)`. */
  readonly label: string
  /** Empty for the period without any step. */
  readonly kinds: readonly FaultKind[]
  readonly limits: StepLimits
  /** How long it took until the application had settled. */
  readonly tookMs: number
  /** Why the step did not end. */
  readonly stuck?: string | undefined
  /** Why the step has tested nothing. */
  readonly untested?: string | undefined
  /** The scheduler's message, if an evicted pod had to wait for its drained node. */
  readonly waitedForNode?: string | undefined
  /** The acknowledged values that the read after this step lacked, and no earlier read. */
  readonly missing: readonly string[]
}

export const newConnectionsClient = 'new connections'
export const keptConnectionClients = ['kept connection 1', 'kept connection 2'] as const

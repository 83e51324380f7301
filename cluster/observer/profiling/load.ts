/** Runs a workload from concurrent clients, each of which starts an operation when its last one has ended. */
import { messageOf } from '../../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../../lib/platform/clock.ts'

export interface ProfileWorkload {
  readonly description: string
  /** Performs operation number `sequence`. */
  run(sequence: number): Promise<unknown>
  /** Deletes everything that was written. */
  close(): Promise<void>
}

export interface RunningLoad {
  readonly counts: { readonly completed: number; readonly failed: number; readonly lastError?: string }
  /** Waits for the operations in flight, then closes the workload. */
  stop(): Promise<void>
}

/** This limit bounds the revision history that a long run adds to the store. */
const operationsMax = 1_000_000
const backoffMs = 100

export function startLoad(
  clock: Clock,
  workload: Omit<ProfileWorkload, 'description'>,
  clients: number,
): RunningLoad {
  const counts: { completed: number; failed: number; lastError?: string } = { completed: 0, failed: 0 }
  let started = 0
  let isStopped = false
  const runClient = async (): Promise<void> => {
    while (!isStopped && started < operationsMax) {
      try {
        await workload.run(started++)
        counts.completed += 1
      } catch (error) {
        counts.failed += 1
        counts.lastError = messageOf(error)
        await sleep(clock, backoffMs)
      }
    }
  }
  const running = Promise.all(Array.from({ length: clients }, runClient))
  return {
    counts,
    stop: async () => {
      isStopped = true
      await running
      await workload.close()
    },
  }
}

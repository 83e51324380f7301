/**
 * Retries each failed cleanup until it succeeds, and reports it in the meantime. Pending cleanups are not
 * stored, because the next kubelet finds the leftovers by listing them (`pod-removal.ts`).
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { KubeletPlatform } from '../platform.ts'

const retries = { baseMs: 500, maxMs: 30_000 } as const
/** A CSI driver takes a few seconds to register again after a restart, so early failures are normal. */
const quietFailures = 5

export class Cleanups {
  readonly #platform: KubeletPlatform
  readonly #tasks: TaskGroup
  /** By subject: the error of a cleanup that keeps failing, or undefined. */
  readonly #pending = new Map<string, string | undefined>()

  constructor(platform: KubeletPlatform, tasks: TaskGroup) {
    this.#platform = platform
    this.#tasks = tasks
  }

  isPending(subject: string): boolean {
    return this.#pending.has(subject)
  }

  /** The cleanups that keep failing, as sentences. */
  failures(): readonly string[] {
    return [...this.#pending]
      .filter(([, error]) => error !== undefined)
      .map(([subject, error]) => `cannot clean up ${subject}: ${error}`)
  }

  /** Runs `work`, which must be idempotent, until it succeeds. Does nothing if `subject` is pending. */
  run(subject: string, work: (signal: AbortSignal) => Promise<void>): void {
    if (this.#pending.has(subject)) return
    const { clock, log } = this.#platform
    this.#pending.set(subject, undefined)
    this.#tasks.run('clean up', async (signal) => {
      for (let failures = 0; ; failures += 1) {
        try {
          await work(signal)
          this.#pending.delete(subject)
          sometimes('kubelet: a cleanup succeeds after it has failed', failures > 0)
          return
        } catch (error) {
          signal.throwIfAborted()
          if (failures >= quietFailures) this.#pending.set(subject, messageOf(error))
          if (failures === quietFailures)
            log.warn('a cleanup keeps failing; retrying', { subject, error: messageOf(error) })
          else log.debug('a cleanup failed; retrying', { subject, error: messageOf(error) })
        }
        await sleep(clock, backoffMs(retries, failures), signal)
      }
    })
  }
}

/**
 * A work queue of CRDs. Groups are processed concurrently, but CRDs within a group are processed serially
 * because they compete for names. Failures are retried after a delay.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'

const groupsMax = 16
const retryMs = 1_000

type Work = (group: string, names: ReadonlySet<string>, signal: AbortSignal) => Promise<void>

export class GroupQueue {
  readonly #platform: Pick<Platform, 'clock' | 'log'>
  readonly #tasks: TaskGroup
  readonly #work: Work
  readonly #waiting = new Map<string, Set<string>>()
  readonly #busy = new Set<string>()

  constructor(platform: Pick<Platform, 'clock' | 'log'>, tasks: TaskGroup, work: Work) {
    this.#platform = platform
    this.#tasks = tasks
    this.#work = work
  }

  add(group: string, name: string): void {
    const names = this.#waiting.get(group) ?? new Set()
    this.#waiting.set(group, names.add(name))
    this.#start()
  }

  #start(): void {
    for (const [group, names] of this.#waiting) {
      if (this.#busy.size >= groupsMax) return
      if (this.#busy.has(group)) continue
      this.#waiting.delete(group)
      this.#busy.add(group)
      this.#tasks.run(`names of ${group}`, (signal) => this.#run(group, names, signal))
    }
  }

  async #run(group: string, names: ReadonlySet<string>, signal: AbortSignal): Promise<void> {
    let failed: ReadonlySet<string> = new Set()
    try {
      await this.#work(group, names, signal)
    } catch (error) {
      signal.throwIfAborted()
      this.#platform.log.info('failed to reconcile CRD names, retrying', { group, error: messageOf(error) })
      await sleep(this.#platform.clock, retryMs, signal)
      failed = names
    } finally {
      this.#busy.delete(group)
    }
    for (const name of failed) this.add(group, name)
    this.#start()
  }
}

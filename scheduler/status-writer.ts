/**
 * Writes pod status updates in the background, one request per pod at a time, so that an old result never
 * overwrites a newer one. Superseded updates are dropped. A failed write is not repeated, because it may be
 * outdated by then. The pod is scheduled again instead.
 */
import { isNotFound } from '../lib/api/meta/status.ts'
import { messageOf } from '../lib/platform/assert.ts'
import type { Log } from '../lib/platform/log.ts'
import type { TaskGroup } from '../lib/platform/async/tasks.ts'
import type { PodInfo } from './cache/pod-info.ts'
import type { SchedulerApi, PodStatusChange } from './scheduler-api.ts'

export class StatusWriter {
  readonly #api: SchedulerApi
  readonly #tasks: TaskGroup
  readonly #log: Log
  readonly #onFailure: (uid: string) => void
  /** By uid, the update to send after the in-flight request. */
  readonly #next = new Map<string, PodStatusChange | undefined>()

  constructor(options: { api: SchedulerApi; tasks: TaskGroup; log: Log; onFailure: (uid: string) => void }) {
    this.#api = options.api
    this.#tasks = options.tasks
    this.#log = options.log
    this.#onFailure = options.onFailure
  }

  write(pod: PodInfo, change: PodStatusChange): void {
    if (this.#next.has(pod.uid)) {
      this.#next.set(pod.uid, { ...this.#next.get(pod.uid), ...change })
      return
    }
    this.#next.set(pod.uid, change)
    this.#tasks.run(`status of ${pod.key}`, (signal) => this.#send(pod, signal))
  }

  async #send(pod: PodInfo, signal: AbortSignal): Promise<void> {
    try {
      for (let change = this.#next.get(pod.uid); change !== undefined; change = this.#next.get(pod.uid)) {
        this.#next.set(pod.uid, undefined)
        await this.#api.patchStatus(pod, change, signal).catch((error: unknown) => {
          signal.throwIfAborted()
          if (isNotFound(error)) return
          this.#log.warn(`could not write the status of pod ${pod.key}`, { error: messageOf(error) })
          this.#onFailure(pod.uid)
        })
      }
    } finally {
      this.#next.delete(pod.uid)
    }
  }
}

/** Limits how many operations run at once. Waiters are served in order of arrival. */
export class Semaphore {
  readonly #waiters = new Set<() => void>()
  #free: number

  constructor(permits: number) {
    this.#free = permits
  }

  get hasWaiters(): boolean {
    return this.#waiters.size > 0
  }

  /** Runs `work` with a permit. @throws the signal's reason if it aborts while waiting */
  async run<R>(work: () => Promise<R>, signal?: AbortSignal): Promise<R> {
    if (this.#free > 0) this.#free -= 1
    else await this.#wait(signal)
    try {
      return await work()
    } finally {
      const [next] = this.#waiters
      if (next) next()
      else this.#free += 1
    }
  }

  #wait(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted()
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        this.#waiters.delete(onPermit)
        reject(signal?.reason)
      }
      const onPermit = (): void => {
        this.#waiters.delete(onPermit)
        signal?.removeEventListener('abort', onAbort)
        resolve()
      }
      this.#waiters.add(onPermit)
      signal?.addEventListener('abort', onAbort, { once: true })
    })
  }
}

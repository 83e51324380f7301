/** Bounds the memory of large request bodies, which are read before flow control queues their requests. */
import { tooManyRequests } from '../../api/meta/status.ts'

/** Smaller bodies are bounded well enough by the lengths of the queues. */
const largeBytes = 64 * 1024
/** The budget is per user, so a client that announces bodies and never sends them cannot block others. */
const bytesPerUserMax = 128 * 1024 * 1024

export class BodyBudget {
  readonly #bytesByUser = new Map<string, number>()

  /** Reserves `sizeBytes` while `work` runs. @throws ApiError 429 */
  hold<R>(user: string, sizeBytes: number, work: () => Promise<R>): Promise<R> {
    if (sizeBytes < largeBytes) return work()
    if ((this.#bytesByUser.get(user) ?? 0) >= bytesPerUserMax) throw tooManyRequests(1)
    this.#add(user, sizeBytes)
    return work().finally(() => this.#add(user, -sizeBytes))
  }

  #add(user: string, sizeBytes: number): void {
    const total = (this.#bytesByUser.get(user) ?? 0) + sizeBytes
    if (total > 0) this.#bytesByUser.set(user, total)
    else this.#bytesByUser.delete(user)
  }
}

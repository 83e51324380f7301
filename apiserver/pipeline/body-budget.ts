/** Bounds the memory of large request bodies, which are read before flow control queues their requests. */
import { tooManyRequests } from '../../lib/api/meta/status.ts'
import type { ByteSource, HttpRequest } from '../../lib/platform/network.ts'
import { bodyBytesMax } from './read-body.ts'

/**
 * Only bodies of at least this size are charged. The queue limits already bound the memory of smaller ones.
 */
const largeBytes = 64 * 1024
/** The budget is per user, so a client that announces bodies and never sends them cannot block others. */
const bytesPerUserMax = 128 * 1024 * 1024

export class BodyBudget {
  readonly #bytesByUser = new Map<string, number>()

  /**
   * Charges a request's body to `user` while `work` runs: its Content-Length at once, and anything beyond
   * that as `work` reads it.
   * @throws ApiError 429, also from a read
   */
  async hold<R>(user: string, http: HttpRequest, work: (body: ByteSource) => Promise<R>): Promise<R> {
    let chargedBytes = 0
    let receivedBytes = 0
    let isOver = false
    const charge = (wantedBytes: number): void => {
      // Charge at most `bodyBytesMax`, because the rest of an oversized body is discarded.
      const sizeBytes = Math.min(wantedBytes, bodyBytesMax)
      if (isOver || sizeBytes < largeBytes || sizeBytes <= chargedBytes) return
      if ((this.#bytesByUser.get(user) ?? 0) >= bytesPerUserMax) throw tooManyRequests(1)
      this.#add(user, sizeBytes - chargedBytes)
      chargedBytes = sizeBytes
    }
    const read = async (): Promise<Uint8Array | undefined> => {
      const chunk = await http.body.read()
      receivedBytes += chunk?.length ?? 0
      charge(receivedBytes)
      return chunk
    }
    charge(Number.parseInt(http.headers['content-length'] ?? '', 10) || 0)
    try {
      return await work({ read, cancel: () => http.body.cancel() })
    } finally {
      isOver = true
      if (chargedBytes > 0) this.#add(user, -chargedBytes)
    }
  }

  #add(user: string, sizeBytes: number): void {
    const total = (this.#bytesByUser.get(user) ?? 0) + sizeBytes
    if (total > 0) this.#bytesByUser.set(user, total)
    else this.#bytesByUser.delete(user)
  }
}

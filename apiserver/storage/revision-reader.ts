/**
 * Batches linearizable reads of the store's revision. Callers that arrive during a read share the next one,
 * because the read in flight could miss a write committed just before they arrived.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { type StoreClient, StoreError } from '../../store/client/store-client.ts'
import { keyBytes } from './keys.ts'

const healthKey = keyBytes('/registry/health')
/** How long a successful probe is trusted, provided that the store keeps its leader. */
const probeEveryMs = 10_000

export class RevisionReader {
  readonly #store: StoreClient
  #running: Promise<number> | undefined
  #next: Promise<number> | undefined
  #probedMs = Number.NEGATIVE_INFINITY

  constructor(store: StoreClient) {
    this.#store = store
  }

  /** A revision at or above every write acknowledged before this call. @throws StoreError */
  current(): Promise<number> {
    if (!this.#running) return this.#start()
    sometimes('storage: a reader waits for the next revision read')
    this.#next ??= this.#running.then(
      () => this.#startNext(),
      () => this.#startNext(),
    )
    return this.#next
  }

  /**
   * Resolves if the store serves reads. A recent success is reused, because a read for each health check
   * would keep an idle store awake, and a leader reports the loss of its quorum.
   * @throws StoreError
   */
  async probe(nowMs: number): Promise<void> {
    if (this.#store.hasLeader?.() && nowMs - this.#probedMs < probeEveryMs) return
    this.#probedMs = Number.NEGATIVE_INFINITY
    if (this.#store.isConnected?.() === false) throw new StoreError('unavailable', 'no member responds')
    await this.current()
    this.#probedMs = nowMs
  }

  #startNext(): Promise<number> {
    this.#next = undefined
    return this.#start()
  }

  #start(): Promise<number> {
    const running: Promise<number> = this.#store
      .range({ key: healthKey, limit: 1 })
      .then((response) => response.revision)
      .finally(() => {
        if (this.#running === running) this.#running = undefined
      })
    this.#running = running
    return running
  }
}

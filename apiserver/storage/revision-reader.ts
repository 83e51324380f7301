/**
 * Batches linearizable reads of the store's revision. Callers that arrive during a read share the next one,
 * because the read in flight could miss a write committed just before they arrived.
 */
import { sometimes } from '../../platform/coverage.ts'
import type { StoreClient } from '../../store/client/store-client.ts'
import { keyBytes } from './keys.ts'

const healthKey = keyBytes('/registry/health')

export class RevisionReader {
  readonly #store: StoreClient
  readonly #timeoutMs: number
  #running: Promise<number> | undefined
  #next: Promise<number> | undefined

  constructor(store: StoreClient, timeoutMs = 5_000) {
    this.#store = store
    this.#timeoutMs = timeoutMs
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

  #startNext(): Promise<number> {
    this.#next = undefined
    return this.#start()
  }

  #start(): Promise<number> {
    const running: Promise<number> = this.#store
      .range({ key: healthKey, limit: 1 }, { timeoutMs: this.#timeoutMs })
      .then((response) => response.revision)
      .finally(() => {
        if (this.#running === running) this.#running = undefined
      })
    this.#running = running
    return running
  }
}

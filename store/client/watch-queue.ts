/**
 * A bounded queue of a watch's unread batches. An error is delivered after the unread batches; cancellation
 * takes effect immediately.
 */
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { StoreError, WatchBatch } from './store-client.ts'

/** Beyond these limits, the watch detaches from its member until the reader catches up. */
const unreadBatchesMax = tunable('unread watch batches', 1_000, [1, 2])
const unreadBytesMax = 16 * 1024 * 1024

interface Unread {
  readonly batch: WatchBatch
  readonly sizeBytes: number
}

export class WatchQueue {
  /** Called whenever a read frees space, even if the queue was not full. */
  readonly #onSpace: () => void
  #unread: Unread[] = []
  #unreadBytes = 0
  #reader: { resolve: (batch: WatchBatch | undefined) => void; reject: (error: Error) => void } | undefined
  #failure: StoreError | undefined
  #isEnded = false

  constructor(onSpace: () => void) {
    this.#onSpace = onSpace
  }

  get isFull(): boolean {
    return this.#unread.length >= unreadBatchesMax() || this.#unreadBytes >= unreadBytesMax
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** Adds a batch of about `sizeBytes`, even beyond the limit. Check `isFull` afterwards. */
  push(batch: WatchBatch, sizeBytes: number): void {
    if (this.#isEnded) return
    if (this.#reader) {
      const { resolve } = this.#reader
      this.#reader = undefined
      resolve(batch)
      return
    }
    this.#unread.push({ batch, sizeBytes })
    this.#unreadBytes += sizeBytes
  }

  /** Returns the next batch, or undefined after `cancel`. Only one read may be pending. @throws StoreError */
  read(): Promise<WatchBatch | undefined> {
    const first = this.#unread.shift()
    if (first) {
      this.#unreadBytes -= first.sizeBytes
      if (!this.#isEnded) this.#onSpace()
      return Promise.resolve(first.batch)
    }
    if (this.#failure) return Promise.reject(this.#failure)
    if (this.#isEnded) return Promise.resolve(undefined)
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject }
    })
  }

  /** Ends the queue with an error, which is delivered after any unread batches. */
  fail(error: StoreError): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#failure = error
    this.#reader?.reject(error)
    this.#reader = undefined
  }

  /** Ends the queue immediately and drops unread batches. */
  cancel(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#unread = []
    this.#unreadBytes = 0
    this.#reader?.resolve(undefined)
    this.#reader = undefined
  }
}

/**
 * What lies between the member that serves a watch and its reader: batches not read yet, up to a bound, and
 * how the watch ended. An error comes after what is unread; a cancel at once.
 */
import type { StoreError, WatchBatch } from './store-client.ts'

/** Unread batches and bytes beyond which the member is told to stop. */
const unreadBatchesMax = 1_000
const unreadBytesMax = 16 * 1024 * 1024

interface Unread {
  readonly batch: WatchBatch
  readonly sizeBytes: number
}

export class WatchQueue {
  /** Called when a read has made room in a queue, full or not. */
  readonly #onRoom: () => void
  #unread: Unread[] = []
  #unreadBytes = 0
  #reader: { resolve: (batch: WatchBatch | undefined) => void; reject: (error: Error) => void } | undefined
  #failure: StoreError | undefined
  #isEnded = false

  constructor(onRoom: () => void) {
    this.#onRoom = onRoom
  }

  get isFull(): boolean {
    return this.#unread.length >= unreadBatchesMax || this.#unreadBytes >= unreadBytesMax
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** `sizeBytes`: what it holds, about. It is taken even beyond the bound: look at `isFull` afterwards. */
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

  /** The next batch; undefined after `cancel`. One read at a time. @throws StoreError that it failed with */
  read(): Promise<WatchBatch | undefined> {
    const first = this.#unread.shift()
    if (first) {
      this.#unreadBytes -= first.sizeBytes
      if (!this.#isEnded) this.#onRoom()
      return Promise.resolve(first.batch)
    }
    if (this.#failure) return Promise.reject(this.#failure)
    if (this.#isEnded) return Promise.resolve(undefined)
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject }
    })
  }

  /** Ends with an error, after what is unread. */
  fail(error: StoreError): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#failure = error
    this.#reader?.reject(error)
    this.#reader = undefined
  }

  /** Ends at once; what is unread is dropped. */
  cancel(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#unread = []
    this.#unreadBytes = 0
    this.#reader?.resolve(undefined)
    this.#reader = undefined
  }
}

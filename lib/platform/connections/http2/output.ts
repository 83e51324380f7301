/**
 * Coalesces a connection's outgoing frames into one write. Buffer space is never reused, so the transport may
 * keep what it is given.
 */

const chunkBytesMin = 2048
const chunkBytesMax = 64 * 1024

export class FrameOutput {
  /** The buffer that the offset from `take` refers to. */
  buffer: Buffer = Buffer.alloc(0)
  readonly #write: (bytes: Uint8Array) => void
  #start = 0
  #end = 0
  #nextBytes = chunkBytesMin
  #isScheduled = false
  #isClosed = false

  constructor(write: (bytes: Uint8Array) => void) {
    this.#write = write
  }

  /** Reserves `bytes` bytes in `buffer` and returns their offset. Fill them before the next call. */
  take(bytes: number): number {
    if (this.#end + bytes > this.buffer.length) this.#renew(bytes)
    if (!this.#isScheduled) {
      this.#isScheduled = true
      queueMicrotask(this.#flushSoon)
    }
    const at = this.#end
    this.#end += bytes
    return at
  }

  /** Writes the buffered frames now. */
  flush(): void {
    const { buffer } = this
    const start = this.#start
    this.#start = this.#end
    if (this.#end > start && !this.#isClosed) this.#write(buffer.subarray(start, this.#end))
  }

  /** Later output is discarded. */
  close(): void {
    this.#isClosed = true
    this.buffer = Buffer.alloc(0)
    this.#start = 0
    this.#end = 0
  }

  readonly #flushSoon = (): void => {
    this.#isScheduled = false
    this.flush()
    // Release a buffer that is nearly used up.
    if (this.buffer.length - this.#end > chunkBytesMin * 2 || this.#isClosed) return
    this.buffer = Buffer.alloc(0)
    this.#start = 0
    this.#end = 0
  }

  #renew(bytes: number): void {
    const isOverflow = this.#end > this.#start
    this.flush()
    if (isOverflow) this.#nextBytes = Math.min(this.#nextBytes * 2, chunkBytesMax)
    this.buffer = Buffer.allocUnsafeSlow(Math.max(this.#nextBytes, bytes))
    this.#start = 0
    this.#end = 0
  }
}

/**
 * The timeouts of a connection that is redialed until it succeeds.
 *
 * The kernel answers a TCP connect however slow the process is, and an attempt costs nothing. The connect
 * timeout therefore stays short, and a healed partition is noticed at once. The handshakes that follow cost
 * both sides CPU. The handshake timeout doubles each time that it expires, because otherwise a slow peer
 * would be kept busy with handshakes that nobody waits for.
 */
import { type Clock, DeadlineExceeded } from '../clock.ts'
import { backoffMs, deadlinesMs } from './liveness.ts'
import { NetworkError } from '../network.ts'
import { stretchMs } from './slowdown.ts'

export const handshakeMsMax = 16_000
const handshake = { baseMs: 2 * deadlinesMs.ping, maxMs: handshakeMsMax }

export class DialTimeouts {
  readonly #clock: Clock
  #timeouts = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The options of `Network.dialFrames` for the next attempt. */
  next(): { readonly timeoutMs: number; readonly handshakeTimeoutMs: number } {
    const slowdown = this.#clock.slowdown()
    return {
      timeoutMs: stretchMs(deadlinesMs.ping, slowdown),
      handshakeTimeoutMs: stretchMs(backoffMs(handshake, this.#timeouts), slowdown),
    }
  }

  /** Records the outcome of an attempt: its error, or undefined after success. */
  ended(error: unknown): void {
    const isTimeout =
      error instanceof DeadlineExceeded || (error instanceof NetworkError && error.code === 'ETIMEDOUT')
    this.#timeouts = isTimeout ? this.#timeouts + 1 : 0
  }
}

/**
 * Decides the order of a server's TLS handshakes.
 *
 * A handshake with a client certificate takes several milliseconds of CPU, so when hundreds of clients
 * reconnect at once, a new client would wait for seconds in the kernel's backlog. Instead, connections are
 * accepted at once, and one handshake starts per event loop iteration:
 *
 * - Kinds of client take turns. The length of the ClientHello identifies a kind, because it is constant for
 *   one TLS library and configuration. This is no defence against a hostile client, which can vary it.
 * - Within a kind, the newest goes first, because the oldest is the most likely to give up.
 * - A client that disconnects while it waits costs no handshake.
 */
import type { Socket } from 'node:net'

/** The same as Node's own handshake timeout. */
const idleMsMax = 120_000
/** A ClientHello has at most 64 KiB, and a client sends nothing else before the server responds. */
const helloBytesMax = 64 * 1024
const recordHeaderBytes = 5
/** libuv accepts one connection per iteration. Handshakes give way to accepts for this many iterations. */
const deferralsMax = 16

interface Waiter {
  readonly socket: Socket
  readonly start: () => void
}

export class HandshakeQueue {
  readonly #handshake: (socket: Socket) => void
  /**
   * The waiting connections by kind of client, in the order in which the kinds take turns. No list is empty.
   */
  readonly #kinds = new Map<string, Waiter[]>()
  #isScheduled = false
  #hasAccepted = false
  #deferrals = 0

  /** `handshake` receives each socket with its ClientHello put back, as if nothing had been read from it. */
  constructor(handshake: (socket: Socket) => void) {
    this.#handshake = handshake
  }

  /** Takes a connection that has just been accepted. */
  add(socket: Socket): void {
    this.#hasAccepted = true
    let hello: Buffer = Buffer.alloc(0)
    const destroy = (): void => {
      socket.destroy()
    }
    const start = (): void => {
      socket.off('data', onData).off('timeout', destroy).setTimeout(0).pause().unshift(hello)
      this.#handshake(socket)
    }
    const onData = (chunk: Buffer): void => {
      if (hello.length === 0) this.#enqueue(chunk.toString('hex', 0, recordHeaderBytes), { socket, start })
      hello = Buffer.concat([hello, chunk])
      if (hello.length > helloBytesMax) destroy()
    }
    socket.on('data', onData).on('error', destroy).setTimeout(idleMsMax, destroy)
  }

  #enqueue(kind: string, waiter: Waiter): void {
    const waiters = this.#kinds.get(kind) ?? []
    waiters.push(waiter)
    this.#kinds.set(kind, waiters)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || this.#kinds.size === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#deferrals = this.#hasAccepted && this.#deferrals < deferralsMax ? this.#deferrals + 1 : 0
      this.#hasAccepted = false
      if (this.#deferrals === 0) this.#startNext()
      this.#schedule()
    })
  }

  #startNext(): void {
    for (const [kind, waiters] of this.#kinds) {
      const open = waiters.filter(({ socket }) => socket.writable)
      const next = open.pop()
      this.#kinds.delete(kind)
      if (open.length > 0) this.#kinds.set(kind, open)
      if (next === undefined) continue
      next.start()
      return
    }
  }
}

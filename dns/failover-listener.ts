/**
 * One address that two processes serve, so that either may die. The *keeper* knows the latest names, the
 * *standby* those that were written down last.
 *
 *     UDP   both hold it; the kernel gives everything to the one that came last, and to the other once that
 *           is gone
 *     TCP   only one can listen: whoever gets the datagrams
 *
 * Every second each asks the address who answers there (`id.server`, RFC 4892). The keeper takes its place
 * back when it is not itself; either does when nobody answers, for then the other holds the address and is
 * stuck.
 */
import { messageOf } from '../platform/assert.ts'
import { sleep } from '../platform/clock.ts'
import {
  type Address,
  type ByteConnection,
  type DatagramPort,
  formatAddress,
  type Listener,
} from '../platform/network.ts'
import type { Platform } from '../platform/platform.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { isReplyTo, queryFor, readReply, writeQuery } from './message.ts'
import type { Transport } from './name-server.ts'
import { framed, readFrames } from './stream.ts'

export interface FailoverListenerOptions {
  readonly address: Address
  readonly isKeeper: boolean
  readonly identity: string
  /** Undefined: no answer. */
  readonly respond: (
    bytes: Uint8Array,
    from: Address,
    transport: Transport,
  ) => Promise<Uint8Array | undefined>
}

type SeatPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'log'>

const lookMs = 1_000
/** While the address is not there yet. */
const firstLookMs = 25
const answerTimeoutMs = 500
const idleTimeoutMs = 10_000
/** Beyond it new connections are closed at once. */
const connectionsMax = 256
/** Questions of one connection that wait for their answers. */
const pipelinedMax = 100

export class FailoverListener {
  readonly #platform: SeatPlatform
  readonly #options: FailoverListenerOptions
  readonly #tasks: TaskGroup
  #port: DatagramPort | undefined
  #listener: Listener | undefined
  #connections = 0
  #problem = ''

  constructor(platform: SeatPlatform, options: FailoverListenerOptions) {
    this.#platform = platform
    this.#options = options
    this.#tasks = new TaskGroup((error, name) => platform.log.warn(`dns: ${name} ended`, { error }))
  }

  /** Whether this process answers at the address, as far as it knows. */
  get isServing(): boolean {
    return this.#listener !== undefined
  }

  start(): void {
    this.#tasks.run('seat', async (signal) => {
      for (let waitMs = firstLookMs; ; waitMs = Math.min(2 * waitMs, lookMs)) {
        await this.#look()
        const isSettled = this.isServing || !this.#options.isKeeper
        await sleep(this.#platform.clock, isSettled ? lookMs : waitMs, signal)
      }
    })
  }

  async close(): Promise<void> {
    await this.#tasks.close()
    await Promise.all([this.#port?.close(), this.#listener?.close()])
  }

  async #look(): Promise<void> {
    const { identity, isKeeper } = this.#options
    try {
      if (this.#port === undefined) await this.#bindAddress()
      let holder = await this.#askWhoAnswers()
      if (holder === undefined || (holder !== identity && isKeeper)) {
        await this.#bindAddress()
        holder = await this.#askWhoAnswers()
      }
      if (holder === identity) await this.#listen()
      else await this.#stopListening()
      this.#problem = ''
    } catch (error) {
      // The standby cannot have what the keeper has, and that is as it should be.
      const problem = isKeeper ? messageOf(error) : ''
      if (problem !== this.#problem) this.#platform.log.warn('cannot serve names yet', { found: problem })
      this.#problem = problem
    }
  }

  /**
   * Takes the datagrams from whoever had them. What the old port has not read yet is lost, and asked again.
   */
  async #bindAddress(): Promise<void> {
    const before = this.#port
    this.#port = await this.#platform.network.openDatagrams({
      address: this.#options.address,
      isShared: true,
      onDatagram: (bytes, from) => this.#tasks.run('answer', () => this.#answer(bytes.slice(), from)),
    })
    await before?.close()
  }

  async #answer(bytes: Uint8Array, from: Address): Promise<void> {
    const reply = await this.#options.respond(bytes, from, 'udp')
    if (reply) this.#port?.send(reply, from)
  }

  async #askWhoAnswers(): Promise<string | undefined> {
    const { clock, network, random } = this.#platform
    const { address } = this.#options
    const asked = queryFor('id.server', 'TXT', 'CH')
    const id = random.int(0x10000)
    let settle: (name: string | undefined) => void = () => {}
    const answered = new Promise<string | undefined>((resolve) => {
      settle = resolve
    })
    const port = await network.openDatagrams({
      address: { host: address.host, port: 0 },
      onDatagram: (bytes) => {
        if (isReplyTo(bytes, asked, id)) settle(textIn(bytes))
      },
    })
    const timer = clock.setTimer(answerTimeoutMs, () => settle(undefined))
    try {
      port.send(writeQuery(asked, id), address)
      return await answered
    } finally {
      timer.cancel()
      await port.close()
    }
  }

  async #listen(): Promise<void> {
    if (this.#listener !== undefined) return
    this.#listener = await this.#platform.network.listenBytes({
      address: this.#options.address,
      onConnection: (connection) => this.#tasks.run('connection', () => this.#serve(connection)),
    })
    this.#platform.log.info('serves names', { address: formatAddress(this.#options.address) })
  }

  async #stopListening(): Promise<void> {
    const listener = this.#listener
    this.#listener = undefined
    await listener?.close()
  }

  async #serve(connection: ByteConnection): Promise<void> {
    if (this.#connections >= connectionsMax) {
      connection.cancel()
      return
    }
    this.#connections += 1
    const { clock } = this.#platform
    let timer = clock.setTimer(idleTimeoutMs, () => connection.cancel())
    const answering = new Set<Promise<void>>()
    try {
      for await (const message of readFrames(connection)) {
        timer.cancel()
        timer = clock.setTimer(idleTimeoutMs, () => connection.cancel())
        if (answering.size >= pipelinedMax) await Promise.race(answering)
        const one = this.#options.respond(message, connection.remote, 'tcp').then(async (reply) => {
          if (reply) await connection.write(framed(reply))
        })
        const tracked = one.catch(() => connection.cancel()).finally(() => answering.delete(tracked))
        answering.add(tracked)
      }
      await Promise.all(answering)
    } catch {
      // the client has gone, which is how most connections end
    } finally {
      timer.cancel()
      connection.cancel()
      this.#connections -= 1
    }
  }
}

function textIn(reply: Uint8Array): string {
  const [record] = readReply(reply).answers
  return record?.type === 'TXT' ? String(record.data) : ''
}

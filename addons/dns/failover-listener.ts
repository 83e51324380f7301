/**
 * Lets two processes serve one address, so that either may crash. The primary has current records; the
 * standby has the last saved ones.
 *
 *     UDP   both bind it; the kernel delivers to the socket bound last, and to the other once that closes
 *     TCP   only the process that receives UDP listens
 *
 * Every second, each queries `id.server` (RFC 4892) at the address. The primary rebinds if the standby
 * responds. Either rebinds if there is no response, because the other process is then hung.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep, livenessClock } from '../../lib/platform/clock.ts'
import {
  type Address,
  type ByteConnection,
  type DatagramPort,
  formatAddress,
  type Listener,
} from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { isReplyTo, queryFor, readReply, writeQuery } from './message.ts'
import type { DnsTransport } from './name-server.ts'
import { framed, readFrames } from './stream.ts'

export interface FailoverListenerOptions {
  readonly address: Address
  readonly isPrimary: boolean
  readonly identity: string
  /** Returns undefined to send no response. */
  readonly respond: (
    bytes: Uint8Array,
    from: Address,
    transport: DnsTransport,
  ) => Promise<Uint8Array | undefined>
}

type ListenerPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'log'>

const checkMs = 1_000
/** The interval while the address is not yet assigned. */
const firstCheckMs = 25
const answerTimeoutMs = 500
const idleTimeoutMs = 10_000
/** Further connections are closed immediately. */
const connectionsMax = 256
/** Queries in flight per connection. */
const pipelinedMax = 100

export class FailoverListener {
  readonly #platform: ListenerPlatform
  readonly #options: FailoverListenerOptions
  readonly #tasks: TaskGroup
  #port: DatagramPort | undefined
  #listener: Listener | undefined
  #connections = 0
  #problem = ''

  constructor(platform: ListenerPlatform, options: FailoverListenerOptions) {
    this.#platform = platform
    this.#options = options
    this.#tasks = new TaskGroup((error, name) => platform.log.warn(`dns: ${name} failed`, { error }))
  }

  /** Whether this process served the address at the last check. */
  get isServing(): boolean {
    return this.#listener !== undefined
  }

  start(): void {
    this.#tasks.run('failover', async (signal) => {
      for (let waitMs = firstCheckMs; ; waitMs = Math.min(2 * waitMs, checkMs)) {
        await this.#check()
        const isSettled = this.isServing || !this.#options.isPrimary
        await sleep(livenessClock(this.#platform.clock), isSettled ? checkMs : waitMs, signal)
      }
    })
  }

  async close(): Promise<void> {
    await this.#tasks.close()
    await Promise.all([this.#port?.close(), this.#listener?.close()])
  }

  async #check(): Promise<void> {
    const { identity, isPrimary } = this.#options
    try {
      if (this.#port === undefined) await this.#bindAddress()
      let holder = await this.#queryIdentity()
      if (holder === undefined || (holder !== identity && isPrimary)) {
        await this.#bindAddress()
        holder = await this.#queryIdentity()
      }
      if (holder === identity) await this.#listen()
      else await this.#stopListening()
      this.#problem = ''
    } catch (error) {
      // The standby is expected to fail while the primary holds the port, so only the primary warns.
      const problem = isPrimary ? messageOf(error) : ''
      if (problem !== this.#problem) this.#platform.log.warn('cannot serve DNS yet', { found: problem })
      this.#problem = problem
    }
  }

  /** Takes over UDP. Datagrams queued on the old socket are lost, and clients retry them. */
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

  async #queryIdentity(): Promise<string | undefined> {
    const { clock, network, random } = this.#platform
    const { address } = this.#options
    const probe = queryFor('id.server', 'TXT', 'CH')
    const id = random.int(0x10000)
    let settle: (name: string | undefined) => void = () => {}
    const answered = new Promise<string | undefined>((resolve) => {
      settle = resolve
    })
    const port = await network.openDatagrams({
      address: { host: address.host, port: 0 },
      onDatagram: (bytes) => {
        if (isReplyTo(bytes, probe, id)) settle(textIn(bytes))
      },
    })
    const timer = clock.setTimer(answerTimeoutMs, () => settle(undefined))
    try {
      port.send(writeQuery(probe, id), address)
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
    this.#platform.log.info('serving DNS', { address: formatAddress(this.#options.address) })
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
        const tracked = one
          .catch((error: unknown) => {
            this.#platform.log.debug('cannot answer a DNS query over TCP', { error })
            connection.cancel()
          })
          .finally(() => answering.delete(tracked))
        answering.add(tracked)
      }
      await Promise.all(answering)
    } catch {
      // the client disconnected, which is normal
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

/**
 * Asks the name servers of the outside world what the cluster does not know, and remembers what they said.
 *
 * Each question travels from a port and with an id of its own, so that nobody can guess an answer. Servers
 * are tried in their order; one that kept silent comes last for a while. The same question asked twice at a
 * time is one question: so a server that sends us our own questions back makes one wait, not a storm.
 *
 * Limits: `inFlightMax` questions at a time (then SERVFAIL), `rememberedMax` answers (the oldest go).
 */
import { type Clock, sleep } from '../platform/clock.ts'
import { type Address, type ByteConnection, formatAddress, type Network } from '../platform/network.ts'
import type { Random } from '../platform/random.ts'
import { isReplyTo, isTruncated, type Query, questionKey, readdressed, writeQuery } from './message.ts'
import { framed, readFrames } from './stream.ts'
import { aged, lifetimeSeconds, viewOf } from './wire.ts'

export interface ForwarderOptions {
  /** The servers of this moment, in the order in which they are to be asked. */
  readonly upstreams: () => readonly Address[]
}

export type ForwarderPlatform = {
  readonly clock: Clock
  readonly random: Random
  readonly network: Pick<Network, 'openDatagrams' | 'dialBytes'>
}

/** A server that says nothing for so long is asked no further. */
const waitMsMax = 1_000
/** Clients give up after five seconds. */
const roundsMax = 2
const avoidMs = 10_000
const inFlightMax = 1_000
const rememberedMax = 10_000
/** Nothing is remembered for longer, whatever its owner says. */
const lifetimeMaxSeconds = 30
const serverFailure = 2

interface Remembered {
  readonly reply: Uint8Array
  readonly atMs: number
  readonly lifetimeMs: number
}

export class Forwarder {
  readonly #platform: ForwarderPlatform
  readonly #options: ForwarderOptions
  readonly #remembered = new Map<string, Remembered>()
  readonly #inFlight = new Map<string, Promise<Uint8Array | undefined>>()
  /** When a server last kept silent. */
  readonly #silentMs = new Map<string, number>()

  constructor(platform: ForwarderPlatform, options: ForwarderOptions) {
    this.#platform = platform
    this.#options = options
  }

  /** A reply to `query` with all of its records; undefined when nobody answers. Never throws. */
  async ask(query: Query): Promise<Uint8Array | undefined> {
    const key = questionKey(query)
    const known = this.#recall(key)
    if (known !== undefined) return readdressed(known, query)
    let asking = this.#inFlight.get(key)
    if (asking === undefined) {
      if (this.#inFlight.size >= inFlightMax) return undefined
      asking = this.#askAll(query).finally(() => this.#inFlight.delete(key))
      this.#inFlight.set(key, asking)
    }
    const reply = await asking
    if (reply === undefined) return undefined
    this.#remember(key, reply)
    return readdressed(reply, query)
  }

  /** Whether it is one of those that we ask: its questions about the outside would come back to it. */
  isUpstream(host: string): boolean {
    return this.#options.upstreams().some((server) => server.host === host)
  }

  #recall(key: string): Uint8Array | undefined {
    const found = this.#remembered.get(key)
    if (found === undefined) return undefined
    const ageMs = this.#platform.clock.monotonicMs() - found.atMs
    if (ageMs < found.lifetimeMs) return aged(found.reply, Math.floor(ageMs / 1000))
    this.#remembered.delete(key)
    return undefined
  }

  #remember(key: string, reply: Uint8Array): void {
    if ((viewOf(reply).getUint16(2) & 15) === serverFailure) return
    const lifetimeMs = Math.min(lifetimeMaxSeconds, lifetimeSeconds(reply)) * 1000
    if (lifetimeMs === 0 || this.#remembered.has(key)) return
    const [oldest] = this.#remembered.keys()
    if (this.#remembered.size >= rememberedMax && oldest !== undefined) this.#remembered.delete(oldest)
    this.#remembered.set(key, { reply, atMs: this.#platform.clock.monotonicMs(), lifetimeMs })
  }

  async #askAll(query: Query): Promise<Uint8Array | undefined> {
    let failure: Uint8Array | undefined
    for (let round = 0; round < roundsMax; round += 1) {
      for (const server of this.#inOrder()) {
        const reply = await this.#askOne(server, query)
        if (reply === undefined) {
          this.#silentMs.set(formatAddress(server), this.#platform.clock.monotonicMs())
          continue
        }
        if ((viewOf(reply).getUint16(2) & 15) !== serverFailure) return reply
        failure = reply // another one may know more
      }
      if (failure !== undefined) return failure
    }
    return undefined
  }

  #inOrder(): readonly Address[] {
    const nowMs = this.#platform.clock.monotonicMs()
    const isSilent = (server: Address) => {
      const sinceMs = this.#silentMs.get(formatAddress(server))
      return sinceMs !== undefined && nowMs - sinceMs < avoidMs
    }
    const servers = this.#options.upstreams()
    return [...servers.filter((server) => !isSilent(server)), ...servers.filter(isSilent)]
  }

  async #askOne(server: Address, query: Query): Promise<Uint8Array | undefined> {
    const id = this.#platform.random.int(0x10000)
    try {
      const reply = await this.#overDatagrams(server, query, id)
      if (reply === undefined || !isTruncated(reply)) return checked(reply)
      return checked((await this.#overStream(server, query, id)) ?? reply)
    } catch {
      return undefined // unreachable, or what came is no DNS message
    }
  }

  async #overDatagrams(server: Address, query: Query, id: number): Promise<Uint8Array | undefined> {
    let settle: (reply: Uint8Array | undefined) => void = () => {}
    const answered = new Promise<Uint8Array | undefined>((resolve) => {
      settle = resolve
    })
    const port = await this.#platform.network.openDatagrams({
      address: { host: server.host.includes(':') ? '::' : '0.0.0.0', port: 0 },
      onDatagram: (bytes, from) => {
        const isFromServer = from.port === server.port && from.host === server.host
        if (isFromServer && isReplyTo(bytes, query, id)) settle(bytes.slice())
      },
    })
    const timer = this.#platform.clock.setTimer(waitMsMax, () => settle(undefined))
    try {
      port.send(writeQuery(query, id), server)
      return await answered
    } finally {
      timer.cancel()
      await port.close()
    }
  }

  async #overStream(server: Address, query: Query, id: number): Promise<Uint8Array | undefined> {
    const { clock, network } = this.#platform
    const connection = await network.dialBytes({ address: server, timeoutMs: waitMsMax })
    const late = new AbortController()
    try {
      const reply = firstReply(connection, query, id)
      reply.catch(() => {}) // the time may be over first
      await connection.write(framed(writeQuery(query, id)))
      return await Promise.race([reply, sleep(clock, waitMsMax, late.signal).then(() => undefined)])
    } finally {
      late.abort(new Error('the other server has answered'))
      connection.cancel()
    }
  }
}

/** @throws WireError when the records cannot be walked */
function checked(reply: Uint8Array | undefined): Uint8Array | undefined {
  if (reply !== undefined) lifetimeSeconds(reply)
  return reply
}

async function firstReply(
  connection: ByteConnection,
  query: Query,
  id: number,
): Promise<Uint8Array | undefined> {
  for await (const message of readFrames(connection)) if (isReplyTo(message, query, id)) return message
  return undefined
}

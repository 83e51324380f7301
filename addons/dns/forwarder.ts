/**
 * Forwards external queries to upstream servers and caches the responses.
 *
 * Each query uses its own source port and id, to prevent spoofing. Servers are tried in order; one that timed
 * out is tried last for a while. Identical concurrent queries are merged, so a forwarding loop cannot
 * amplify.
 *
 * Limits: `inFlightMax` concurrent queries (then SERVFAIL), and `cacheEntriesMax` responses (oldest evicted).
 */
import { sleep } from '../../lib/platform/clock.ts'
import { type Address, type ByteConnection, formatAddress } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { isReplyTo, isTruncated, type Query, questionKey, readdressed, writeQuery } from './message.ts'
import type { CacheMetrics, CacheType } from './metrics.ts'
import { framed, readFrames } from './stream.ts'
import { withReducedTtls, lifetimeSeconds, packetViewOf } from './wire.ts'

export interface ForwarderOptions {
  /** The current servers, in order of preference. */
  readonly upstreams: () => readonly Address[]
  readonly cacheMetrics?: CacheMetrics
}

export type ForwarderPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'log'>

/** The timeout per server. */
const waitMsMax = 1_000
/** How often each server is tried. Two rounds are enough, because clients give up after five seconds. */
const roundsMax = 2
const avoidMs = 10_000
const inFlightMax = 1_000
const cacheEntriesMax = 10_000
/** Caps the TTL of cached responses. */
const lifetimeMaxSeconds = 30
const serverFailure = 2

interface CacheEntry {
  readonly reply: Uint8Array
  readonly atMs: number
  readonly lifetimeMs: number
}

export class Forwarder {
  readonly #platform: ForwarderPlatform
  readonly #options: ForwarderOptions
  readonly #cached = new Map<string, CacheEntry>()
  readonly #inFlight = new Map<string, Promise<Uint8Array | undefined>>()
  /** When each server last timed out. */
  readonly #timedOutMs = new Map<string, number>()

  constructor(platform: ForwarderPlatform, options: ForwarderOptions) {
    this.#platform = platform
    this.#options = options
  }

  /** Returns the full response, or undefined if no server responds. Never throws. */
  async forward(query: Query): Promise<Uint8Array | undefined> {
    const key = questionKey(query)
    const known = this.#lookUp(key)
    this.#options.cacheMetrics?.onLookup(known && typeOf(known))
    if (known !== undefined) return readdressed(known, query)
    let pending = this.#inFlight.get(key)
    if (pending === undefined) {
      if (this.#inFlight.size >= inFlightMax) return undefined
      pending = this.#queryAll(query).finally(() => this.#inFlight.delete(key))
      this.#inFlight.set(key, pending)
    }
    const reply = await pending
    if (reply === undefined) return undefined
    this.#store(key, reply)
    return readdressed(reply, query)
  }

  /** Forwarding an upstream's own queries would create a loop. */
  isUpstream(host: string): boolean {
    return this.#options.upstreams().some((server) => server.host === host)
  }

  #lookUp(key: string): Uint8Array | undefined {
    const found = this.#cached.get(key)
    if (found === undefined) return undefined
    const ageMs = this.#platform.clock.monotonicMs() - found.atMs
    if (ageMs < found.lifetimeMs) return withReducedTtls(found.reply, Math.floor(ageMs / 1000))
    this.#evict(key)
    return undefined
  }

  #evict(key: string): void {
    const entry = this.#cached.get(key)
    if (entry !== undefined) this.#options.cacheMetrics?.onEntries(typeOf(entry.reply), -1)
    this.#cached.delete(key)
  }

  #store(key: string, reply: Uint8Array): void {
    if ((packetViewOf(reply).getUint16(2) & 15) === serverFailure) return
    const lifetimeMs = Math.min(lifetimeMaxSeconds, lifetimeSeconds(reply)) * 1000
    if (lifetimeMs === 0 || this.#cached.has(key)) return
    const [oldest] = this.#cached.keys()
    if (this.#cached.size >= cacheEntriesMax && oldest !== undefined) this.#evict(oldest)
    this.#cached.set(key, { reply, atMs: this.#platform.clock.monotonicMs(), lifetimeMs })
    this.#options.cacheMetrics?.onEntries(typeOf(reply), 1)
  }

  async #queryAll(query: Query): Promise<Uint8Array | undefined> {
    let failure: Uint8Array | undefined
    for (let round = 0; round < roundsMax; round += 1) {
      for (const server of this.#inOrder()) {
        const reply = await this.#queryOne(server, query)
        if (reply === undefined) {
          this.#timedOutMs.set(formatAddress(server), this.#platform.clock.monotonicMs())
          continue
        }
        if ((packetViewOf(reply).getUint16(2) & 15) !== serverFailure) return reply
        failure = reply // another server may succeed
      }
      if (failure !== undefined) return failure
    }
    return undefined
  }

  #inOrder(): readonly Address[] {
    const nowMs = this.#platform.clock.monotonicMs()
    const isUnresponsive = (server: Address) => {
      const sinceMs = this.#timedOutMs.get(formatAddress(server))
      return sinceMs !== undefined && nowMs - sinceMs < avoidMs
    }
    const servers = this.#options.upstreams()
    return [...servers.filter((server) => !isUnresponsive(server)), ...servers.filter(isUnresponsive)]
  }

  async #queryOne(server: Address, query: Query): Promise<Uint8Array | undefined> {
    const id = this.#platform.random.int(0x10000)
    try {
      const reply = await this.#overUdp(server, query, id)
      if (reply === undefined || !isTruncated(reply)) return checked(reply)
      return checked((await this.#overTcp(server, query, id)) ?? reply)
    } catch (error) {
      this.#platform.log.debug('an upstream DNS server failed', { server, error })
      return undefined
    }
  }

  async #overUdp(server: Address, query: Query, id: number): Promise<Uint8Array | undefined> {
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

  async #overTcp(server: Address, query: Query, id: number): Promise<Uint8Array | undefined> {
    const { clock, network } = this.#platform
    const connection = await network.dialBytes({ address: server, timeoutMs: waitMsMax })
    const late = new AbortController()
    try {
      const reply = firstReply(connection, query, id)
      reply.catch(() => {}) // the timeout may win the race
      await connection.write(framed(writeQuery(query, id)))
      return await Promise.race([reply, sleep(clock, waitMsMax, late.signal).then(() => undefined)])
    } finally {
      late.abort(new Error('the upstream has responded'))
      connection.cancel()
    }
  }
}

function typeOf(reply: Uint8Array): CacheType {
  const answerCount = packetViewOf(reply).getUint16(6)
  return answerCount > 0 ? 'success' : 'denial'
}

/** @throws WireError if the records are malformed */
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

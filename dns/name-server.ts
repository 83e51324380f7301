/**
 * From the bytes of a question to the bytes of its answer: the cluster's own names by `answerQuestion`, all
 * others by the forwarder. A name of the cluster's domain is never asked elsewhere.
 */
import type { Answer, RecordType } from 'dns-packet'
import { withDeadline } from '../platform/clock.ts'
import type { Address } from '../platform/network.ts'
import { answerQuestion, authorityOf, type Reply, type ZoneFacts } from './answer.ts'
import { Forwarder, type ForwarderOptions, type ForwarderPlatform } from './forwarder.ts'
import {
  type Query,
  queryFor,
  readQuery,
  readReply,
  replySizeMax,
  type ReplyRecords,
  writeRefusal,
  writeReply,
} from './message.ts'
import type { Names } from './names.ts'
import { fitted } from './wire.ts'

export type Transport = 'udp' | 'tcp'

export interface NameServerOptions extends ForwarderOptions {
  /** Undefined: it has no names of its own. */
  readonly zone: ZoneFacts | undefined
  /** Resolves once there are names; what it then gives is always the latest. */
  readonly names: (signal: AbortSignal) => Promise<Names>
  /** What it answers to `id.server. CH TXT`: which of several processes has the address. */
  readonly identity: string
}

/** Clients ask again after five seconds. */
const namesTimeoutMs = 4_000
/** Names that lead to names that lead to names. */
const followsMax = 8

export class NameServer {
  readonly #platform: ForwarderPlatform
  readonly #options: NameServerOptions
  readonly #forwarder: Forwarder

  constructor(platform: ForwarderPlatform, options: NameServerOptions) {
    this.#platform = platform
    this.#options = options
    this.#forwarder = new Forwarder(platform, options)
  }

  /** Undefined for what deserves no answer. */
  async respond(bytes: Uint8Array, from: Address, transport: Transport): Promise<Uint8Array | undefined> {
    const query = readQuery(bytes)
    if (query === undefined) return undefined
    if (typeof query === 'string') return writeRefusal(bytes, query)
    const sizeMax = replySizeMax(query, transport)
    const reply = await this.#answer(query, from)
    return reply instanceof Uint8Array ? fitted(reply, sizeMax) : writeReply(query, reply, sizeMax)
  }

  async #answer(query: Query, from: Address): Promise<ReplyRecords | Uint8Array> {
    const { question } = query
    if (question.class === 'CH') return this.#answerIdentity(query)
    const { zone } = this.#options
    if (zone !== undefined) {
      const names = await this.#names()
      if (names === undefined) return { code: 'SERVFAIL', isAuthoritative: false }
      const reply = answerQuestion(zone, names, question)
      if (reply !== undefined) return this.#complete({ zone, names, reply, type: question.type })
    }
    if (this.#forwarder.isUpstream(from.host)) return { code: 'REFUSED', isAuthoritative: false }
    return (await this.#forwarder.ask(query)) ?? { code: 'SERVFAIL', isAuthoritative: false }
  }

  #answerIdentity({ question }: Query): ReplyRecords {
    if (question.name.toLowerCase() !== 'id.server' || question.type !== 'TXT')
      return { code: 'REFUSED', isAuthoritative: false }
    const data = this.#options.identity
    const answers: readonly Answer[] = [{ type: 'TXT', name: question.name, class: 'CH', ttl: 0, data }]
    return { code: 'NOERROR', isAuthoritative: true, answers }
  }

  async #names(): Promise<Names | undefined> {
    const { clock } = this.#platform
    try {
      return await withDeadline(
        { clock, timeoutMs: namesTimeoutMs, attempted: 'the first list of Services' },
        this.#options.names,
      )
    } catch {
      return undefined // the API has not answered since the start, and nothing was remembered
    }
  }

  /** Adds what an alias leads to, mixes equal answers, and says who says no. */
  async #complete(found: {
    readonly zone: ZoneFacts
    readonly names: Names
    readonly reply: Reply
    readonly type: RecordType
  }): Promise<ReplyRecords> {
    const { zone, names, reply, type } = found
    const answers = [...this.#mixed(reply.answers)]
    let { code, follow } = reply
    for (let count = 0; follow !== undefined && count < followsMax; count += 1) {
      const question = { name: follow, type, class: 'IN' } as const
      const next = answerQuestion(zone, names, question)
      if (next === undefined) {
        const outside = await this.#forwarder.ask(queryFor(follow, type))
        if (outside === undefined) return { code: 'SERVFAIL', isAuthoritative: false, answers }
        const read = readReply(outside)
        answers.push(...read.answers)
        code = read.isNameError ? 'NXDOMAIN' : 'NOERROR'
      } else {
        answers.push(...this.#mixed(next.answers))
        code = next.code
      }
      follow = next?.follow
    }
    const authorities = answers.length === 0 ? [authorityOf(zone)] : []
    return { code, isAuthoritative: true, answers, authorities, additionals: reply.additionals }
  }

  /** Many clients take the first of several addresses: each is to be the first now and then. */
  #mixed(answers: readonly Answer[]): readonly Answer[] {
    if (answers.length < 2) return answers
    const start = this.#platform.random.int(answers.length)
    return [...answers.slice(start), ...answers.slice(0, start)]
  }
}

/**
 * Turns a query into a response: cluster names through `answerQuestion`, all others through the forwarder.
 * Names in the cluster domain are never forwarded.
 */
import type { Answer, Question, RecordType } from 'dns-packet'
import { withDeadline } from '../../lib/platform/clock.ts'
import type { Address } from '../../lib/platform/network.ts'
import { answerQuestion, authorityOf, type DnsReply, type Zone, withAddresses } from './answer.ts'
import { Forwarder, type ForwarderOptions, type ForwarderPlatform } from './forwarder.ts'
import { answerAlias, type DnsAlias } from './host-aliases.ts'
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
import type { AnsweredQuery } from './metrics.ts'
import type { DnsRecords } from './names.ts'
import { truncatedTo } from './wire.ts'

export type DnsTransport = 'udp' | 'tcp'

export interface NameServerOptions extends ForwarderOptions {
  /** Undefined for a server that only forwards. */
  readonly zone: Zone | undefined
  readonly aliases?: readonly DnsAlias[] | undefined
  /** Waits until records are available, and returns the latest. */
  readonly names: (signal: AbortSignal) => Promise<DnsRecords>
  /** The response to `id.server. CH TXT`, which identifies the serving process. */
  readonly identity: string
  readonly onAnswered?: (query: AnsweredQuery) => void
}

/** How long a query waits for the first records. Clients retry after five seconds. */
const namesTimeoutMs = 4_000
/** The longest CNAME chain. */
const cnameChainMax = 8

export class NameServer {
  readonly #platform: ForwarderPlatform
  readonly #options: NameServerOptions
  readonly #forwarder: Forwarder

  constructor(platform: ForwarderPlatform, options: NameServerOptions) {
    this.#platform = platform
    this.#options = options
    this.#forwarder = new Forwarder(platform, options)
  }

  /** Undefined if the message must be ignored. */
  async respond(bytes: Uint8Array, from: Address, transport: DnsTransport): Promise<Uint8Array | undefined> {
    const query = readQuery(bytes)
    if (query === undefined) return undefined
    if (typeof query === 'string') return writeRefusal(bytes, query)
    const sizeMax = replySizeMax(query, transport)
    const { clock } = this.#platform
    const startMs = clock.monotonicMs()
    const answer = await this.#answer(query, from)
    const reply =
      answer instanceof Uint8Array ? truncatedTo(answer, sizeMax) : writeReply(query, answer, sizeMax)
    const isIpv6 = from.host.includes(':')
    const durationMs = clock.monotonicMs() - startMs
    this.#options.onAnswered?.({
      type: query.question.type,
      transport,
      isIpv6,
      request: bytes,
      reply,
      durationMs,
    })
    return reply
  }

  async #answer(query: Query, from: Address): Promise<ReplyRecords | Uint8Array> {
    const { question } = query
    if (question.class === 'CH') return this.#answerIdentity(query)
    const { zone } = this.#options
    if (zone !== undefined) {
      const names = await this.#names()
      if (names === undefined) return { code: 'SERVFAIL', isAuthoritative: false }
      const reply = this.#lookUp(zone, names, question)
      if (reply !== undefined) return this.#complete({ zone, names, reply, type: question.type })
    }
    if (this.#forwarder.isUpstream(from.host)) return { code: 'REFUSED', isAuthoritative: false }
    return (await this.#forwarder.forward(query)) ?? { code: 'SERVFAIL', isAuthoritative: false }
  }

  #lookUp(zone: Zone, names: DnsRecords, question: Question): DnsReply | undefined {
    const reply = answerQuestion(zone, names, question) ?? answerAlias(this.#options.aliases ?? [], question)
    // The nodes' names are answered here, because no other DNS server knows those of a local cluster.
    const ofNode = names.nodes.get(question.name.toLowerCase().replace(/\.$/, ''))
    return reply ?? (ofNode && withAddresses(question, ofNode))
  }

  #answerIdentity({ question }: Query): ReplyRecords {
    if (question.name.toLowerCase() !== 'id.server' || question.type !== 'TXT')
      return { code: 'REFUSED', isAuthoritative: false }
    const data = this.#options.identity
    const answers: readonly Answer[] = [{ type: 'TXT', name: question.name, class: 'CH', ttl: 0, data }]
    return { code: 'NOERROR', isAuthoritative: true, answers }
  }

  async #names(): Promise<DnsRecords | undefined> {
    const { clock } = this.#platform
    try {
      return await withDeadline(
        { clock, timeoutMs: namesTimeoutMs, attempted: 'the first list of Services' },
        this.#options.names,
      )
    } catch {
      return undefined // the informers have not synced, and there is no state file
    }
  }

  /** Follows CNAMEs, shuffles the records, and adds the SOA record to negative answers. */
  async #complete(found: {
    readonly zone: Zone
    readonly names: DnsRecords
    readonly reply: DnsReply
    readonly type: RecordType
  }): Promise<ReplyRecords> {
    const { zone, names, reply, type } = found
    const answers = [...this.#shuffled(reply.answers)]
    let { code, follow } = reply
    for (let count = 0; follow !== undefined && count < cnameChainMax; count += 1) {
      const question = { name: follow, type, class: 'IN' } as const
      const next = this.#lookUp(zone, names, question)
      if (next === undefined) {
        const outside = await this.#forwarder.forward(queryFor(follow, type))
        if (outside === undefined) return { code: 'SERVFAIL', isAuthoritative: false, answers }
        const read = readReply(outside)
        answers.push(...read.answers)
        code = read.isNameError ? 'NXDOMAIN' : 'NOERROR'
      } else {
        answers.push(...this.#shuffled(next.answers))
        code = next.code
      }
      follow = next?.follow
    }
    const authorities = answers.length === 0 ? [authorityOf(zone)] : []
    return { code, isAuthoritative: true, answers, authorities, additionals: reply.additionals }
  }

  /** Many clients use only the first address, so shuffling balances the load. */
  #shuffled(answers: readonly Answer[]): readonly Answer[] {
    if (answers.length < 2) return answers
    const start = this.#platform.random.int(answers.length)
    return [...answers.slice(start), ...answers.slice(0, start)]
  }
}

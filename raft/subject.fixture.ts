/** A single core with scripted peers, for testing one member message by message. */
import { seededRandom } from '../lib/platform/random.ts'
import { initialConfState } from './conf-change.ts'
import type { Message } from './message.ts'
import type { Ready } from './raw-node.ts'
import { initialState, RawNode } from './raw-node.ts'
import type { RaftCoreOptions } from './state.ts'
import type { Entry, LogIndex, Term } from './types.ts'
import { toLogIndex, toMemberId, toTerm } from './types.ts'

export const core: RaftCoreOptions = {
  heartbeatMs: 50,
  electionTimeoutMs: 200,
  maxMessageBytes: 100_000,
  maxInflightMessages: 100,
  maxInflightBytes: 100_000,
  maxUncommittedBytes: 100_000,
  maxApplyBytes: 100_000,
}
export const me = toMemberId('1')
export const other = toMemberId('2')
export const third = toMemberId('3')
export const noCommit = { commitIndex: toLogIndex(0), commitTerm: toTerm(0) }

export function entries(first: number, ...terms: readonly number[]): readonly Entry[] {
  return terms.map((term, i) => {
    const index = toLogIndex(first + i)
    return { index, term: toTerm(term), kind: 'normal', data: new TextEncoder().encode(`${index}/${term}`) }
  })
}

export type MessageDraft<M extends Message['type']> = Omit<
  Extract<Message, { type: M }>,
  'from' | 'to' | 'type'
>

/** A core, its manually synced disk, and the messages it has sent. */
export class CoreUnderTest {
  readonly node: RawNode
  nowMs = 0
  readonly sentMessages: Message[] = []
  readonly applied: number[] = []
  readonly reads: Ready['readStates'][number][] = []
  /** The snapshot that the core wants installed. */
  installing: Ready['install']
  #held: { readonly after: number; readonly messages: readonly Message[] }[] = []
  #writes: number[] = []

  constructor(
    disk: { term?: number; vote?: string; terms?: readonly number[] } = {},
    options: Partial<RaftCoreOptions> = {},
  ) {
    const { term = 0, vote, terms = [] } = disk
    const fresh = initialState(initialConfState([me, other, third]))
    const hardState = {
      term: toTerm(term),
      vote: vote === undefined ? undefined : toMemberId(vote),
      commitIndex: toLogIndex(0),
    }
    const restored = { ...fresh, hardState, entries: entries(1, ...terms) }
    const random = seededRandom(1n)
    this.node = new RawNode({ id: me, core: { ...core, ...options }, random, restored, nowMs: 0 })
  }

  /** Processes all Readys without syncing. */
  settle(): this {
    for (let ready = this.node.ready(); ready; ready = this.node.ready()) this.#handle(ready)
    return this
  }

  /** Syncs the disk and processes the resulting Readys. */
  sync(): this {
    this.settle()
    for (let last = this.#writes.at(-1); last !== undefined; last = this.#writes.at(-1)) {
      this.#writes = []
      this.node.durable(last, this.nowMs)
      const done = last
      for (const { messages } of this.#held.filter(({ after }) => after <= done))
        this.sentMessages.push(...messages)
      this.#held = this.#held.filter(({ after }) => after > done)
      this.settle()
    }
    return this
  }

  #handle(ready: Ready): void {
    this.sentMessages.push(...ready.messages)
    if (ready.write) this.#writes.push(ready.write.sequence)
    this.applied.push(...ready.committed.map(({ entry }) => entry.index))
    this.reads.push(...ready.readStates)
    this.installing = ready.install ?? this.installing
    if (this.#writes.length === 0) this.sentMessages.push(...ready.messagesAfterSync)
    else this.#held.push({ after: ready.syncSequence, messages: ready.messagesAfterSync })
  }

  receive(message: Message): this {
    this.node.step(message, this.nowMs)
    return this.settle()
  }

  /** Advances time in small steps, as the driver does. */
  pass(ms: number): this {
    for (let left = ms; left > 0; left -= 25) {
      this.nowMs += Math.min(25, left)
      this.node.tick(this.nowMs)
      this.settle()
    }
    return this
  }

  /** Removes and returns the sent messages of one type. */
  take<M extends Message['type']>(type: M): readonly Extract<Message, { type: M }>[] {
    const isSelected = (m: Message): m is Extract<Message, { type: M }> => m.type === type
    const taken = this.sentMessages.filter(isSelected)
    this.sentMessages.splice(0)
    return taken
  }

  get term(): Term {
    return this.node.status().term
  }

  get role(): string {
    return this.node.status().role.kind
  }

  get commitIndex(): LogIndex {
    return this.node.status().log.commitIndex
  }

  get log(): readonly string[] {
    const { log } = this.node.status()
    return log.slice(toLogIndex(1), 1e9).map(({ index, term }) => `${index}/${term}`)
  }

  /** Wins the next term's election with the vote of `other`. */
  lead(): this {
    this.node.campaign(this.nowMs)
    this.settle()
    const term = toTerm(this.term + 1)
    this.receive({
      type: 'vote-response',
      from: other,
      to: me,
      term,
      isPre: true,
      isGranted: true,
      ...noCommit,
    }).sync()
    this.receive({
      type: 'vote-response',
      from: other,
      to: me,
      term,
      isPre: false,
      isGranted: true,
      ...noCommit,
    })
    return this
  }
}

export function append(
  term: number,
  prev: readonly [number, number],
  rest: Partial<MessageDraft<'append'>> = {},
): Message {
  const [prevIndex, prevTerm] = prev
  return {
    type: 'append',
    from: other,
    to: me,
    term: toTerm(term),
    prevIndex: toLogIndex(prevIndex),
    prevTerm: toTerm(prevTerm),
    entries: [],
    commitIndex: toLogIndex(0),
    ...rest,
  }
}

export function vote(
  term: number,
  last: readonly [number, number],
  rest: Partial<MessageDraft<'vote'>> = {},
): Message {
  const [lastIndex, lastTerm] = last
  return {
    type: 'vote',
    from: other,
    to: me,
    term: toTerm(term),
    isPre: false,
    isTransfer: false,
    lastIndex: toLogIndex(lastIndex),
    lastTerm: toTerm(lastTerm),
    ...noCommit,
    ...rest,
  }
}

export function accepted(from: typeof me, term: number, matchIndex: number): Message {
  return { type: 'append-accepted', from, to: me, term: toTerm(term), matchIndex: toLogIndex(matchIndex) }
}

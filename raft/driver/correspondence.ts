/**
 * What the drivers of two members say to each other beside the core: forwarded commands, questions, and the
 * answers to both. Messages gather here and leave with the next turn of the driver.
 */
import type { Clock } from '../../platform/clock.ts'
import type { Random } from '../../platform/random.ts'
import type { DriverMessage, Forward, Question, WireMessage } from '../message.ts'
import type { ForwardResult, ProposeResult } from '../raft-node.ts'
import type { LogIndex, MemberId, Term } from '../types.ts'
import { Forwarding, type ForwardRoute } from './forwarding.ts'
import { Questions } from './questions.ts'

/** An answer that finds no connection is tried again after so long, so often. */
const answerAgainMs = 100
const answerTriesMax = 20

export interface CorrespondenceOptions {
  readonly self: MemberId
  readonly clock: Clock
  readonly random: Random
  readonly forwardTimeoutMs: number
  readonly term: () => Term
  readonly route: () => ForwardRoute
  readonly propose: (data: Uint8Array) => ProposeResult
  /** A command of `id`'s was appended at `index`. */
  readonly onAppendedFor: (id: MemberId, index: LogIndex) => void
  /** Answers a question, now or later, once. */
  readonly onQuestion: (from: MemberId, data: Uint8Array, answer: (data: Uint8Array) => void) => void
  /** Something waits to be flushed. */
  readonly onDirty: () => void
}

export class Correspondence {
  readonly #options: CorrespondenceOptions
  readonly #forwarding: Forwarding
  readonly #questions: Questions
  #outgoing: WireMessage[] = []
  /** How often an answer found no connection. */
  readonly #tries = new WeakMap<WireMessage, number>()
  #isClosed = false

  constructor(options: CorrespondenceOptions) {
    const { self, clock, random, forwardTimeoutMs, route, propose } = options
    this.#options = options
    const firstRequestId = random.int(0x1_0000_0000) * 0x10_0000
    this.#forwarding = new Forwarding({
      self,
      clock,
      timeoutMs: forwardTimeoutMs,
      firstRequestId,
      route,
      propose,
    })
    this.#questions = new Questions({ self, clock, firstRequestId })
  }

  /** Whether `flush` has something to do. */
  get isDirty(): boolean {
    return this.#outgoing.length > 0 || this.#forwarding.hasQueued
  }

  forward(data: Uint8Array, done: (result: ForwardResult) => void): void {
    this.#forwarding.add(data, done)
    this.#options.onDirty()
  }

  /** `done` hears `undefined` when no answer came in time; never within this call. */
  ask(
    question: { readonly to: MemberId; readonly data: Uint8Array; readonly timeoutMs: number },
    done: (answer: Uint8Array | undefined) => void,
  ): void {
    const { clock, term } = this.#options
    const later = (answer: Uint8Array | undefined) => void clock.setTimer(0, () => done(answer))
    const message = this.#questions.ask({ ...question, term: term() }, later)
    if (!message) return
    this.#outgoing.push(message)
    this.#options.onDirty()
  }

  /** A message of this kind has arrived. */
  receive(message: DriverMessage): void {
    switch (message.type) {
      case 'forward':
        this.#takeForward(message)
        return
      case 'forwarded':
        this.#forwarding.answered(message)
        return
      case 'question':
        this.#takeQuestion(message)
        return
      case 'answer':
        this.#questions.answered(message)
        return
    }
  }

  /** The answer precedes the entry, so the asker knows the index in time. A resent answer may be late. */
  #takeForward({ from: to, requestId, data }: Forward): void {
    const { self, term, propose, onAppendedFor } = this.#options
    const result = propose(data)
    if (result.accepted) onAppendedFor(to, result.index)
    this.#outgoing.push({ type: 'forwarded', from: self, to, term: term(), requestId, result })
  }

  #takeQuestion({ from: to, requestId, data }: Question): void {
    const { self, term, onQuestion, onDirty } = this.#options
    onQuestion(to, data, (answer) => {
      this.#outgoing.push({ type: 'answer', from: self, to, term: term(), requestId, data: answer })
      onDirty()
    })
  }

  /** What is to be sent now. */
  flush(): readonly WireMessage[] {
    const outgoing = this.#outgoing
    this.#outgoing = []
    return [...outgoing, ...this.#forwarding.flush()]
  }

  /** The frame with this message was never sent. */
  notSent(message: WireMessage): void {
    if (message.type === 'forward') this.#forwarding.notSent(message.requestId)
    if (message.type === 'question') this.#questions.notSent(message.requestId)
    if (message.type === 'forwarded' || message.type === 'answer') this.#answerLater(message)
  }

  /**
   * Who asks waits, and the link may be gone for a moment only: the very change that was asked for may have
   * moved the asker to another address.
   */
  #answerLater(message: WireMessage): void {
    const tries = (this.#tries.get(message) ?? 0) + 1
    if (tries > answerTriesMax || this.#isClosed) return
    this.#tries.set(message, tries)
    this.#options.clock.setTimer(answerAgainMs, () => {
      if (this.#isClosed) return
      this.#outgoing.push(message)
      this.#options.onDirty()
    })
  }

  leaderChanged(leaderId: MemberId | undefined): void {
    this.#forwarding.leaderChanged(leaderId)
  }

  /** Ends what has waited too long. */
  expire(): void {
    this.#forwarding.expire()
    this.#questions.expire()
  }

  close(): void {
    this.#isClosed = true
    this.#forwarding.close()
    this.#questions.close()
  }
}

const ofDrivers: ReadonlySet<string> = new Set(['forward', 'forwarded', 'question', 'answer'])

export function isDriverMessage(message: WireMessage): message is DriverMessage {
  return ofDrivers.has(message.type)
}

/** A FIFO queue of votes and acks, each waiting for a WAL write to become durable. */
import type { Message } from '../message.ts'

export class HeldMessages {
  #held: { readonly after: number; readonly messages: readonly Message[] }[] = []
  #durable = 0

  /** Holds messages until write `after` is durable. Returns those that can be sent immediately. */
  hold(after: number, messages: readonly Message[]): readonly Message[] {
    if (messages.length === 0) return messages
    if (after <= this.#durable) return messages
    this.#held.push({ after, messages })
    return []
  }

  /** Marks writes up to `sequence` as durable and returns the messages that can now be sent, in order. */
  release(sequence: number): readonly Message[] {
    this.#durable = Math.max(this.#durable, sequence)
    const count = this.#held.findIndex(({ after }) => after > this.#durable)
    const free = this.#held.splice(0, count < 0 ? this.#held.length : count)
    return free.flatMap(({ messages }) => messages)
  }
}

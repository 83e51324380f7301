/** Keeps the recent Raft messages of a simulated cluster, for the report of a violation. */
import type { WireMessage } from '../../../raft/message.ts'
import { countBefore } from '../../checkers/sorted.ts'
import type { SentMessage } from '../../history/run.ts'

const keptMax = 20_000
const shown = { before: 30, after: 10 }

export class MessageLog {
  readonly #sent: { readonly atMs: number; readonly message: WireMessage }[] = []
  readonly #names = new Map<string, string>()

  record(atMs: number, sender: string, messages: readonly WireMessage[]): void {
    for (const message of messages) {
      this.#names.set(message.from, sender)
      this.#sent.push({ atMs, message })
    }
    if (this.#sent.length > 2 * keptMax) this.#sent.splice(0, keptMax)
  }

  /** Empty if that moment has been forgotten. */
  around(momentMs: number): readonly SentMessage[] {
    const index = countBefore(this.#sent, ({ atMs }) => atMs <= momentMs)
    if (index === 0) return []
    return this.#sent
      .slice(Math.max(0, index - shown.before), index + shown.after)
      .map(({ atMs, message }) => {
        const { type, from, to, ...fields } = message
        const details = Object.entries(fields).flatMap(([name, value]) => {
          if (Array.isArray(value)) return `${name} ${value.length}`
          return typeof value === 'number' || typeof value === 'boolean' ? `${name} ${value}` : []
        })
        return {
          atMs,
          from: this.#names.get(from) ?? from,
          to: this.#names.get(to) ?? to,
          text: `${type}: ${details.join(', ')}`,
        }
      })
  }
}

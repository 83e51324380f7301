/**
 * Checks two rules. A follower acknowledges only entries that an append of the current term has matched, and
 * a leader counts only acknowledgements of its own term. Breaking either rule loses data only if the logs
 * also happen to differ, so both are checked directly.
 */
import type { Message } from '../../../../raft/message.ts'
import type { RawNode } from '../../../../raft/raw-node.ts'
import { entryTermAt } from '../../../../raft/state.ts'
import type { MemberId } from '../../../../raft/types.ts'
import type { ViolationDetails } from '../../../checkers/verdict.ts'

export class Acknowledgements {
  readonly #violate: (message: string, details?: ViolationDetails) => void
  /**
   * For each running member, the highest index up to which an append of `term` has matched the member's log.
   */
  readonly #matched = new Map<MemberId, { readonly term: number; readonly index: number }>()

  constructor(violate: (message: string, details?: ViolationDetails) => void) {
    this.#violate = violate
  }

  forget(id: MemberId): void {
    this.#matched.delete(id)
  }

  /** Delivers a message. */
  step(core: RawNode, message: Message, nowMs: number): void {
    const { term, log } = core.status()
    const { commitIndex } = log
    const before = matchIndexesOf(core)
    if (message.type === 'append' && message.term >= term) {
      const { prevIndex, prevTerm, entries } = message
      const isMatch =
        prevIndex < commitIndex || (prevIndex <= log.lastIndex && entryTermAt(log, prevIndex) === prevTerm)
      const index = Math.max(this.#matchedIn(core, message.term), isMatch ? prevIndex + entries.length : 0)
      this.#matched.set(core.id, { term: message.term, index })
    }
    core.step(message, nowMs)
    if (message.term < term && matchIndexesOf(core) !== before)
      this.#violate(`${core.id} counted a message of term ${message.term} in term ${term}`)
    const matched = Math.max(commitIndex, this.#matchedIn(core, message.term))
    if ((message.type === 'append' || message.type === 'heartbeat') && log.commitIndex > matched)
      this.#violate(`${core.id} committed entry ${log.commitIndex}, but has matched only ${matched}`, {
        entries: [log.commitIndex],
      })
  }

  checkSent(core: RawNode, messages: readonly Message[]): void {
    const { term, log } = core.status()
    const matched = Math.max(log.commitIndex, this.#matchedIn(core, term))
    for (const message of messages)
      if (message.type === 'append-accepted' && message.term === term && message.matchIndex > matched)
        this.#violate(
          `${core.id} acknowledged entry ${message.matchIndex}, but has matched only ${matched}`,
          { entries: [message.matchIndex] },
        )
  }

  #matchedIn({ id }: RawNode, term: number): number {
    const matched = this.#matched.get(id)
    return matched?.term === term ? matched.index : 0
  }
}

function matchIndexesOf(core: RawNode): string {
  const { role } = core.status()
  return role.kind === 'leader' ? [...role.progress.values()].map(({ matchIndex }) => matchIndex).join() : ''
}

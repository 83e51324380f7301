/** Records a member's activity for the dashboard: the tail of its log and message counts per peer. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { RaftLog } from '../log.ts'
import type { WireMessage } from '../message.ts'
import type { RaftActivity } from '../raft-node.ts'
import { type MemberId, toLogIndex } from '../types.ts'

/** Messages sent since the member started, by type. */
type MessageCounts = Partial<Record<WireMessage['type'] | 'snapshot', number>>

const tailLength = 24

export class ActivityRecorder {
  readonly #sent = new Map<MemberId, MessageCounts>()

  countSent(to: MemberId, messages: readonly { readonly type: keyof MessageCounts }[]): void {
    let counts = this.#sent.get(to)
    if (counts === undefined) {
      counts = {}
      this.#sent.set(to, counts)
    }
    for (const { type } of messages) counts[type] = (counts[type] ?? 0) + 1
  }

  read(log: RaftLog): RaftActivity {
    const length = Math.min(tailLength, log.lastIndex)
    const indexes = Array.from({ length }, (_, at) => toLogIndex(log.lastIndex - length + 1 + at))
    return {
      lastIndex: log.lastIndex,
      tailTerms: indexes.map((index) => log.termAt(index)).filter(isDefined),
      sent: Object.fromEntries([...this.#sent].map(([peer, counts]) => [peer, { ...counts }])),
    }
  }
}

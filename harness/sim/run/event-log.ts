/**
 * Collects the events that the processes of a simulation record. Only the events near the violation are all
 * kept.
 */
import { isElectionMessage, type TracedMemberState, type TraceEvent } from '../../../lib/trace/events.ts'
import { merged } from '../../../lib/trace/records.ts'
import type { EventRecord } from '../../../lib/trace/trace.ts'
import { countBefore } from '../../checkers/sorted.ts'

/**
 * How many recent events are held in full. The number is large, because a history checker can find a
 * violation long after it happened.
 */
const recentMax = 100_000
const kept = { before: 3_000, after: 300, elections: 3_000 }

export class EventLog {
  #elections: readonly TraceEvent[] = []
  readonly #recent: TraceEvent[] = []

  add(event: TraceEvent): void {
    if (this.#recent.push(event) < recentMax) return
    this.#elections = electionsIn([...this.#elections, ...this.#recent.splice(0, recentMax / 2)])
  }

  /**
   * The record of a run that ended at `endMs`. It has every event around `atMs`, only the events of
   * `electionsIn` elsewhere, and all of `others`.
   */
  around(atMs: number, endMs: number, others: readonly TraceEvent[]): EventRecord {
    const recent = this.#recent
    const from = Math.max(0, countBefore(recent, (event) => event.atMs <= atMs) - kept.before)
    const to = from + kept.before + kept.after
    const earlier = electionsIn([...this.#elections, ...recent.slice(0, from)])
    return {
      events: merged([...earlier, ...recent.slice(from, to), ...electionsIn(recent.slice(to)), ...others]),
      complete: {
        startMs: earlier.length > 0 ? (recent[from]?.atMs ?? endMs) : 0,
        endMs: recent[to]?.atMs ?? endMs,
      },
    }
  }
}

/**
 * Keeps the elections, the membership changes, and the events that are not Raft's. That is roughly what a
 * real cluster would have recorded.
 */
function electionsIn(events: readonly TraceEvent[]): readonly TraceEvent[] {
  const states = new Map<string, TracedMemberState>()
  const isKept = (event: TraceEvent): boolean => {
    if (event.type !== 'raft') return true
    const { process, state, reasons, sent, received } = event
    const before = states.get(process) ?? state
    states.set(process, state)
    const hasResumed = before.terms.some(
      ([first, term]) => term === before.term && first < before.commitIndex,
    )
    return (
      reasons.length > 0 ||
      [...sent, ...received].some(({ type }) => isElectionMessage(type)) ||
      `${before.voters} ${before.outgoing}` !== `${state.voters} ${state.outgoing}` ||
      (!hasResumed && (before.commitIndex !== state.commitIndex || before.lastIndex !== state.lastIndex))
    )
  }
  return events.filter(isKept).slice(-kept.elections)
}

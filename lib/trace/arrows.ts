/**
 * Pairs the messages that members sent with those that their peers received. Messages have no ids on the
 * wire, so equal content identifies them.
 */
import { isDefined } from '../platform/narrowing.ts'
import { isElectionMessage, type TracedMessage, type TraceEvent } from './events.ts'
import { faultsOf, isWithinSpan, type Trace } from './trace.ts'

export interface Arrow {
  readonly message: TracedMessage
  readonly sender: TraceEvent
  readonly receiver?: TraceEvent
  /** `unknown`: it was still in flight at the end, or its receiver was not recording. */
  readonly fate: 'arrived' | 'lost' | 'unknown'
}

/** A message that was sent less than this long before the end of a complete record may be in flight. */
const flightMsMax = 50
/** The clocks of two hosts can differ by enough that a message seems to arrive before it was sent. */
const skewMsMax = 250

/** A duplicated message has an arrow for each arrival. */
export function arrowsOf(trace: Trace): readonly Arrow[] {
  const turns = trace.events.filter((event) => event.type === 'raft')
  const byContent = new Map<string, Arrow[]>()
  const unmatched = new Set<Arrow>()
  for (const sender of turns)
    for (const message of sender.sent) {
      const arrow: Arrow = { message, sender, fate: 'unknown' }
      const key = keyOf(sender.process, message.peer, message)
      const equal = byContent.get(key) ?? []
      equal.push(arrow)
      byContent.set(key, equal)
      unmatched.add(arrow)
    }
  const arrived = turns.flatMap((receiver) =>
    receiver.received
      .map((message): Arrow | undefined => {
        const equal = byContent.get(keyOf(message.peer, receiver.process, message)) ?? []
        const earlier = equal.filter(({ sender }) => sender.atMs <= receiver.atMs)
        const arrow =
          earlier.findLast((each) => unmatched.has(each)) ??
          (isWithinSpan(trace.complete, receiver.atMs) ? earlier.at(-1) : undefined) ??
          equal.find((each) => unmatched.has(each) && each.sender.atMs <= receiver.atMs + skewMsMax)
        // The message that arrived may be an identical one that is missing from the sender's record.
        if (
          arrow === undefined ||
          (receiver.atMs - arrow.sender.atMs > skewMsMax &&
            !isWithinSpan(trace.complete, arrow.sender.atMs) &&
            equal.length > 1)
        )
          return undefined
        unmatched.delete(arrow)
        return { ...arrow, receiver, fate: 'arrived' }
      })
      .filter(isDefined),
  )
  const isLost = lossTest(trace)
  return [
    ...arrived,
    ...[...unmatched].map((arrow): Arrow => (isLost(arrow) ? { ...arrow, fate: 'lost' } : arrow)),
  ]
}

function keyOf(
  from: string,
  to: string,
  { type, term, index, count, isGranted, tag }: TracedMessage,
): string {
  return [from, to, type, term, index, count, isGranted, tag].join()
}

/**
 * Returns a test of whether a message without a recorded arrival was lost. It was only if its arrival would
 * have been recorded.
 */
function lossTest(trace: Trace): (arrow: Arrow) => boolean {
  const { events, complete } = trace
  const faults = faultsOf(trace)
  const statuses = events.filter((event) => event.type === 'status')
  const gaps = events.filter((event) => event.type === 'gap')
  // The record of another host may be missing.
  const recording = new Set(events.map(({ process }) => process))
  return ({ sender: { atMs, process }, message: { peer, type } }) => {
    if (isWithinSpan(complete, atMs) && isWithinSpan(complete, atMs + flightMsMax)) return true
    if (gaps.some((gap) => gap.process === peer && gap.atMs <= atMs && atMs <= gap.endMs)) return false
    const status = statuses.findLast((event) => event.process === peer && event.atMs <= atMs)?.status
    if (status === 'killed' || status === 'exited') return true
    if (status === 'paused' || !isElectionMessage(type)) return false
    const next = events.find(
      (event) => event.type === 'raft' && event.process === peer && event.atMs > atMs + flightMsMax,
    )
    // A peer that was killed meanwhile may have lost the end of its record.
    if (next?.type === 'raft') return !next.omitted && !next.reasons.includes('start')
    if (!recording.has(peer)) return false
    return faults.some(
      ({ targets, startMs, endMs = Infinity }) =>
        !complete &&
        isWithinSpan({ startMs, endMs }, atMs) &&
        (targets.includes(peer) || targets.includes(process)),
    )
  }
}

/**
 * Decides a queue whose values are enqueued once, in O(n log n) time. Such a history is linearizable unless a
 * value is invented or dequeued twice, one value overtakes another, or the queue is found empty while it
 * certainly holds some value (Henzinger, Sezgin and Vafeiadis 2013; see also arXiv 2410.04581 and
 * 2509.17795).
 *
 * A pending enqueue takes part only if its value was dequeued. A pending dequeue may have taken any value
 * that nobody received. The earlier such a value's enqueue returned, the sooner it must go, so the values get
 * the pending dequeues in that order.
 */
import { defined } from '../../../lib/platform/assert.ts'
import {
  byCall,
  byReturn,
  compareTimes,
  type Interval,
  isCompleted,
  type Timed,
} from '../../history/model-operation.ts'
import type { ValueKey } from '../../history/values.ts'
import { type Conflict, conflictOf, type Decision } from '../models/model.ts'
import { runningBest } from './real-time.ts'

export interface QueueHistory {
  readonly enqueues: ReadonlyMap<ValueKey, readonly Timed[]>
  readonly dequeues: ReadonlyMap<ValueKey, readonly Timed[]>
  /** The dequeues that found nothing, and those that never returned. */
  readonly empty: readonly Timed[]
  readonly pending: readonly Timed[]
}

/** An empty dequeue has no enqueue, and a value that stays has no dequeue. */
export interface Pair {
  readonly enqueue: Timed | undefined
  readonly dequeue: Timed | undefined
}

/** A value's way through the queue. An empty dequeue counts as a value that enters and leaves at once. */
interface Passage extends Pair {
  readonly entry: Interval
  readonly exit: Interval
}

export function decideQueue({ enqueues, dequeues, empty, pending }: QueueHistory): Decision | undefined {
  for (const [value, takers] of dequeues) {
    const givers = enqueues.get(value)?.toSorted(byCall) ?? []
    const sorted = takers.toSorted(byReturn)
    const count = 1 + sorted.findIndex(({ returnMs }, at) => returnMs < (givers[at]?.callMs ?? Infinity))
    const reason = 'a value was dequeued more often than it had been enqueued'
    if (count > 0) return conflictOf(reason, [...givers.slice(0, count), ...sorted.slice(0, count)])
  }
  const passages: Passage[] = []
  const unreceived: Timed[] = []
  // Repeated values are left out. A conflict among the others is still a conflict.
  const unique = [...enqueues].filter(([, { length }]) => length === 1)
  for (const [value, [enqueue]] of unique) {
    const [dequeue] = dequeues.get(value) ?? []
    if (enqueue && dequeue) passages.push(passageOf(enqueue, dequeue))
    else if (enqueue && isCompleted(enqueue)) unreceived.push(enqueue)
  }
  const takers = pending.toSorted(byCall)
  for (const [at, enqueue] of unreceived.sort(byReturn).entries())
    passages.push(passageOf(enqueue, takers[at]))
  const instants = placeEmpty(empty, passages)
  const sequence = 'conflict' in instants ? instants : sequenceOf([...passages, ...instants])
  if (!('conflict' in sequence))
    return unique.length === enqueues.size ? { order: orderOfPairs(sequence) } : undefined
  // A value that nobody received stays only because earlier ones use up the pending dequeues, so name those.
  const named = new Set(sequence.conflict)
  const rivals = unreceived.slice(0, unreceived.findLastIndex((enqueue) => named.has(enqueue)) + 1)
  return conflictOf(sequence.reason, [...rivals.slice(0, pending.length), ...named])
}

function passageOf(enqueue: Timed, dequeue: Timed | undefined): Passage {
  const { callMs, returnMs } = dequeue ?? { callMs: Infinity, returnMs: Infinity }
  return {
    enqueue,
    dequeue,
    entry: { callMs: enqueue.callMs, returnMs: Math.min(enqueue.returnMs, returnMs) },
    exit: { callMs: Math.max(enqueue.callMs, callMs), returnMs },
  }
}

/** Gives each empty dequeue the first instant at which no value has certainly entered and not yet left. */
function placeEmpty(empty: readonly Timed[], passages: readonly Passage[]): readonly Passage[] | Conflict {
  const lastToLeave = runningBest(
    passages,
    ({ entry }) => entry.returnMs,
    ({ exit }) => exit.callMs,
  )
  const occupantsOf = (fromMs: number, untilMs: number): readonly Passage[] => {
    const occupants: Passage[] = []
    for (let atMs = fromMs; atMs <= untilMs;) {
      const occupant = lastToLeave((enteredMs) => enteredMs < atMs)
      if (!occupant || occupant.exit.callMs <= atMs) break
      occupants.push(occupant)
      atMs = occupant.exit.callMs
    }
    return occupants
  }
  const placed: Passage[] = []
  let atMs = -Infinity
  for (const dequeue of empty.toSorted(byCall)) {
    const { callMs, returnMs } = dequeue
    atMs = Math.max(atMs, callMs)
    atMs = occupantsOf(atMs, returnMs).at(-1)?.exit.callMs ?? atMs
    if (atMs > returnMs) {
      const others = occupantsOf(callMs, returnMs).flatMap(operationsOf)
      return conflictOf('the queue was found empty while it held a value', [...others, dequeue])
    }
    const instant = { callMs: atMs, returnMs: atMs }
    placed.push({ enqueue: undefined, dequeue, entry: instant, exit: instant })
  }
  return placed
}

/** Takes the value that must leave first, after all that must have entered before it. */
function sequenceOf(passages: readonly Passage[]): ReadonlySet<Passage> | Conflict {
  const waiting = passages.toSorted((a, b) => byReturn(b.entry, a.entry))
  const sequence = new Set<Passage>()
  for (const due of passages.toSorted((a, b) => byReturn(a.exit, b.exit))) {
    while ((waiting.at(-1)?.entry.returnMs ?? Infinity) < due.entry.callMs) {
      const ahead = defined(waiting.pop(), 'a waiting value')
      if (ahead.exit.callMs > due.exit.returnMs)
        return conflictOf(
          'a value overtook one that was enqueued before it',
          [ahead, due].flatMap(operationsOf),
        )
      sequence.add(ahead)
    }
    sequence.add(due)
  }
  return sequence
}

/** Every value enters and leaves as early as the sequence allows. */
export function orderOfPairs(sequence: Iterable<Pair>): readonly Timed[] {
  const moments: { readonly atMs: number; readonly operation: Timed }[] = []
  let enteredMs = -Infinity
  let leftMs = -Infinity
  for (const { enqueue, dequeue } of sequence) {
    leftMs = Math.max(leftMs, enqueue?.callMs ?? leftMs, dequeue?.callMs ?? Infinity)
    enteredMs = Math.max(enteredMs, enqueue?.callMs ?? leftMs)
    if (enqueue) moments.push({ atMs: enteredMs, operation: enqueue })
    if (dequeue && leftMs < Infinity) moments.push({ atMs: leftMs, operation: dequeue })
  }
  return moments.sort((a, b) => compareTimes(a.atMs, b.atMs)).map(({ operation }) => operation)
}

function operationsOf({ enqueue, dequeue }: Passage): readonly (Timed | undefined)[] {
  return [enqueue, dequeue]
}

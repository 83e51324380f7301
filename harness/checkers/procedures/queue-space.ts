/**
 * Presents a queue with repeated values to the search. The n-th value to enter is the n-th to leave, so only
 * the dequeues need an order, and each one claims its enqueue. A state is the set of claimed enqueues, and
 * not the contents of the queue, whose possible orders grow exponentially with its length.
 *
 * An enqueue can be claimed if it was called before any remaining operation returned. Such an enqueue
 * stays claimable, and therefore none of these rules loses the last valid order:
 *
 * - A dequeue claims, of the enqueues of its value, the one that returns first.
 * - A pending enqueue is used only if there is no other, and directly before its dequeue.
 * - A pending dequeue claims the enqueue that returns first, once that enqueue can delay another operation.
 */
import { defined } from '../../../lib/platform/assert.ts'
import { byCall, byReturn, isCompleted, isPending, type Timed } from '../../history/model-operation.ts'
import type { ValueKey } from '../../history/values.ts'
import type { Budget } from '../engine/budget.ts'
import { type CandidateOperation, type HistorySpace, illegal, type Placed } from '../engine/space.ts'
import { countBefore } from '../sorted.ts'
import { orderOfPairs, type Pair, type QueueHistory } from './queue-order.ts'

interface Move extends Timed {
  readonly type: 'enqueue' | 'dequeue' | 'empty' | 'pending'
  readonly value: ValueKey | undefined
}

/** The numbers are indexes of the completed enqueues, in the order of their returns. */
interface State {
  /** The first enqueue that is not claimed, and the later enqueues that are claimed. */
  readonly front: number
  readonly claimed: readonly number[]
  /** The queue cannot be empty until all enqueues before this index are claimed. */
  readonly entered: number
  /** The value of a pending enqueue, which the next dequeue must receive. */
  readonly offered: ValueKey | undefined
}

export class QueueSpace implements HistorySpace {
  readonly operations: readonly Move[]
  readonly candidates: readonly CandidateOperation[]
  readonly #budget: Budget
  readonly #enqueues: readonly Move[]
  /** For each enqueue, the earliest call from there on. */
  readonly #earliestCallsMs: number[] = []
  /** For each operation, how many enqueues returned before its call. */
  readonly #entered: readonly number[]
  readonly #states: State[] = []
  readonly #numbers = new Map<string, number>()
  #bytes = 0

  constructor({ enqueues, dequeues, empty, pending }: QueueHistory, budget: Budget) {
    const movesOf = (type: Move['type'], list: readonly Timed[], value?: ValueKey): Move[] =>
      list.map(({ id, callMs, returnMs }) => ({ id, callMs, returnMs, type, value }))
    const given = [...enqueues].flatMap(([value, list]) => movesOf('enqueue', list, value))
    this.#budget = budget
    this.#enqueues = given.filter(isCompleted).sort(byReturn)
    for (const { callMs } of this.#enqueues.toReversed())
      this.#earliestCallsMs.push(Math.min(callMs, this.#earliestCallsMs.at(-1) ?? Infinity))
    this.#earliestCallsMs.reverse()
    this.operations = [
      ...given.filter(isPending),
      ...[...dequeues].flatMap(([value, list]) => movesOf('dequeue', list, value)),
      ...movesOf('empty', empty),
      ...movesOf('pending', pending),
    ]
    this.#entered = this.operations.map(({ callMs }) =>
      countBefore(this.#enqueues, ({ returnMs }) => returnMs < callMs),
    )
    const kinds = new Map<string, number>()
    this.candidates = this.operations.map(({ type, value, callMs, returnMs }, index) => {
      // A pending operation can do whatever a pending operation with a later call can.
      const text = `${type} ${value} ${returnMs < Infinity && this.#entered[index]}`
      const kind = kinds.get(text) ?? index
      kinds.set(text, kind)
      return { index, kind, callMs, returnMs, isReadOnly: type === 'empty', isOptional: false }
    })
    this.#numberOf({ front: 0, claimed: [], entered: 0, offered: undefined })
  }

  bytes(): number {
    return this.#bytes
  }

  admitsPending(state: number): boolean {
    return this.#stateOf(state).offered === undefined
  }

  step(state: number, { index, callMs }: CandidateOperation, dueMs: number): number {
    const before = this.#stateOf(state)
    const { front, claimed, offered } = before
    const { type, value } = defined(this.operations[index], 'operation', index)
    const entered = Math.max(before.entered, this.#entered[index] ?? 0)
    if (offered !== undefined)
      return value === offered ? this.#numberOf({ front, claimed, entered, offered: undefined }) : illegal
    if (type === 'empty') return entered <= front ? state : illegal
    const untilMs = Math.min(dueMs, this.#enqueues[front]?.returnMs ?? Infinity)
    if (type === 'pending') return untilMs < dueMs ? this.#claim(before, front, entered) : illegal
    const found = this.#find(before, value, untilMs)
    if (type === 'dequeue') return found === undefined ? illegal : this.#claim(before, found, entered)
    return found === undefined && callMs <= untilMs ? this.#numberOf({ ...before, offered: value }) : illegal
  }

  orderOf(placed: readonly Placed[]): readonly Timed[] {
    const pairs: Pair[] = []
    const unclaimed = new Set(this.#enqueues)
    let before = this.#stateOf(0)
    let offer: Move | undefined
    for (const { index, state } of placed) {
      const move = defined(this.operations[index], 'operation', index)
      const after = this.#stateOf(state)
      const added = after.claimed.find((each) => !before.claimed.includes(each)) ?? before.front
      const enqueue = move.type === 'empty' ? undefined : (offer ?? this.#enqueues[added])
      before = after
      offer = move.type === 'enqueue' ? move : undefined
      if (offer) continue
      if (enqueue) unclaimed.delete(enqueue)
      pairs.push({ enqueue, dequeue: move })
    }
    for (const enqueue of [...unclaimed].sort(byCall)) pairs.push({ enqueue, dequeue: undefined })
    return orderOfPairs(pairs)
  }

  #find({ front, claimed }: State, value: ValueKey | undefined, untilMs: number): number | undefined {
    for (let at = front; (this.#earliestCallsMs[at] ?? Infinity) <= untilMs; at += 1) {
      this.#budget.spend(1)
      const enqueue = defined(this.#enqueues[at], 'enqueue', at)
      if (enqueue.value === value && enqueue.callMs <= untilMs && !claimed.includes(at)) return at
    }
    return undefined
  }

  #claim(before: State, enqueue: number, entered: number): number {
    const claimed = [...before.claimed, enqueue].sort((a, b) => a - b)
    let { front } = before
    for (; claimed[0] === front; front += 1) claimed.shift()
    return this.#numberOf({ front, claimed, entered: Math.max(entered, front), offered: undefined })
  }

  #stateOf(state: number): State {
    return defined(this.#states[state], 'state', state)
  }

  #numberOf(state: State): number {
    const text = `${state.front} ${state.claimed.join()} ${state.entered} ${state.offered}`
    this.#budget.spend(text.length)
    const known = this.#numbers.get(text)
    if (known !== undefined) return known
    this.#numbers.set(text, this.#states.length)
    this.#bytes += 200 + 4 * text.length
    return this.#states.push(state) - 1
  }
}

/**
 * Checks linearizability from client observations alone: is there an order of the operations that agrees with
 * real time and in which a single copy of the data produces every response? Watches and the log are not used.
 *
 * The search is that of Wing and Gong (1993) with Lowe's memoization (2017): pick an operation that started
 * before all remaining ones returned, apply it, continue, and backtrack when none fits. Three rules prune it:
 *
 * - If all responses carry revisions, the order must agree with them, so only unknown writes need a choice.
 * - A read that fits is applied immediately, which never rules out an order.
 * - Unknown writes are tried last, unless they have hints. A dead end remains one when more of them have
 *   been used.
 */
import { defined } from '../../platform/assert.ts'
import { describeEntries } from '../history/describe.ts'
import {
  type OkOutcome,
  type OkOperation,
  type Change,
  covers,
  type Entry,
  hasWritten,
  type Operation,
  rankOf,
} from '../history/history.ts'
import { findInversion } from './inversion.ts'
import { type Effect, execute, type State } from './model.ts'
import { type Partition, type Possible, partitionsOf, partsOf } from './partition.ts'
import { addTo, countBefore, keysIn } from './sorted.ts'
import { mergeVerdicts, orderShownMax, type Verdict, verdictOf, type Violation } from './verdict.ts'

const defaultDeadEndsMax = 300_000

/**
 * Checks the transactions in `operations` against an initially empty store. It compares keys and values, and
 * revisions if every response has one. A guard may only name revisions that appear in a response. The verdict
 * is `unknown` after more than `deadEndsMax` dead ends in one group of keys.
 */
export function checkLinearizable(
  operations: readonly Operation[],
  { deadEndsMax = defaultDeadEndsMax }: { readonly deadEndsMax?: number } = {},
): Verdict {
  return mergeVerdicts(
    partitionsOf(operations).map((partition) => {
      const found = new Search(partition).run(deadEndsMax)
      if (found === 'linearizable') return verdictOf([])
      if (found !== 'gave-up' && !partition.isAmbiguous) return verdictOf([found])
      const why =
        found === 'gave-up'
          ? `gave up after ${deadEndsMax} dead ends`
          : 'needs each value to be written only once'
      return verdictOf(
        [],
        [`the search for an order of the operations on ${partition.keys.slice(0, 3).join(', ')} ${why}`],
      )
    }),
  )
}

/** A valid order of all operations, or else the longest one that the search finds, with their effects. */
export function furthestOrder(
  partition: Partition,
): readonly { readonly operation: Operation; readonly changes: readonly Change[] }[] {
  const search = new Search(partition)
  search.run(defaultDeadEndsMax)
  return search.furthestOrder()
}

/** One step of the search: the index of a completed operation, or an unknown write. */
interface Move {
  readonly taken: number | Possible
  readonly changes: readonly Change[]
  /** The store's revision afterwards is at least this. */
  readonly revision: number
}

interface Frame {
  readonly parent: Frame | undefined
  /** The move that led to this state. */
  readonly move: Move | undefined
  /** The remaining moves, the most promising last. */
  untried: Move[]
  hasTriedUnknown: boolean
}

class Search {
  readonly #partition: Partition
  readonly #hasRevisions: boolean
  readonly #hasHints: boolean
  /** Sorted by revision, or else by call time. */
  readonly #completed: readonly OkOperation[]
  /** For each index, the operation from there on that returns first. */
  readonly #firstToReturn: readonly OkOperation[]
  /** Least promising first: an observed write must be used, and a guarded one fits in few positions. */
  readonly #possible: readonly Possible[]
  readonly #seenRevisions: readonly number[]
  readonly #entries = new Map<string, Entry | undefined>()
  readonly #path: Frame[] = []
  readonly #isTaken: Uint8Array
  readonly #used = new Set<Possible>()
  /** By position and state: the sets of used unknown writes with which it was a dead end. */
  readonly #deadEnds = new Map<number, Map<string, (readonly Possible[])[]>>()
  /** The lowest index that is not yet linearized. */
  #first = 0
  #takenCount = 0
  #furthest: Frame | undefined

  constructor(partition: Partition) {
    this.#partition = partition
    this.#hasHints = partition.completed.some(({ hint }) => hint !== undefined)
    this.#hasRevisions = partition.completed.every(({ outcome }) => outcome.revision > 0)
    this.#completed = partition.completed
      .map((operation) => ({ operation, rank: this.#hasRevisions ? rankOf(operation) : 0 }))
      .sort((a, b) => a.rank - b.rank || a.operation.callMs - b.operation.callMs)
      .map(({ operation }) => operation)
    const firsts: OkOperation[] = []
    for (const operation of this.#completed.toReversed()) {
      const later = firsts.at(-1)
      firsts.push(later && later.returnMs < operation.returnMs ? later : operation)
    }
    this.#firstToReturn = firsts.reverse()
    const promise = ({ revision, operation }: Possible): number =>
      revision > 0 ? 2 : Math.sign(operation.request.guards.length)
    this.#possible = partition.possible.toSorted((a, b) => promise(a) - promise(b))
    const seen = partition.possible.map(({ revision }) => revision).filter((revision) => revision > 0)
    this.#seenRevisions = this.#hasRevisions ? seen.sort((a, b) => a - b) : []
    this.#isTaken = new Uint8Array(this.#completed.length)
  }

  run(deadEndsMax: number): 'linearizable' | 'gave-up' | Violation {
    const inversion = findInversion(this.#completed, this.#firstToReturn)
    if (inversion) return inversion
    let furthest: { readonly count: number; readonly violation: Violation } | undefined
    let deadEnds = 0
    this.#enter(undefined)
    for (let frame = this.#path.at(-1); frame; frame = this.#path.at(-1)) {
      if (this.#takenCount > (furthest?.count ?? -1)) this.#furthest = frame
      if (this.#takenCount === this.#completed.length) return 'linearizable'
      const move = frame.untried.pop()
      if (move) this.#enter(move)
      else if (!frame.hasTriedUnknown) {
        if (this.#takenCount > (furthest?.count ?? -1))
          furthest = { count: this.#takenCount, violation: this.#explain() }
        frame.hasTriedUnknown = true
        frame.untried = this.#unknownMoves()
      } else {
        deadEnds += 1
        if (deadEnds > deadEndsMax) return 'gave-up'
        this.#rememberDeadEnd()
        this.#leave()
      }
    }
    return defined(furthest, 'the furthest dead end').violation
  }

  furthestOrder(): ReturnType<typeof furthestOrder> {
    const order = []
    for (let frame = this.#furthest; frame?.move; frame = frame.parent)
      order.push({
        operation: defined(this.#operationOf(frame), 'an operation'),
        changes: frame.move.changes,
      })
    return order.reverse()
  }

  #operationOf(frame: Frame | undefined): Operation | undefined {
    const taken = frame?.move?.taken
    return typeof taken === 'number' ? this.#completed[taken] : taken?.operation
  }

  readonly #state: State = (keys) => {
    const entries: Entry[] = []
    for (const key of keysIn(this.#partition.keys, keys)) {
      const entry = this.#entries.get(key)
      if (entry) entries.push(entry)
    }
    return entries
  }

  get #revision(): number {
    return this.#path.at(-1)?.move?.revision ?? 0
  }

  /** The completed operations that may come next, and the remaining operation that returns first. */
  #window(): { readonly indexes: readonly number[]; readonly due: OkOperation | undefined } {
    if (this.#hasRevisions) return { indexes: [this.#first], due: this.#firstToReturn[this.#first] }
    const indexes: number[] = []
    let due: OkOperation | undefined
    for (let index = this.#first; ; index += 1) {
      const operation = this.#completed[index]
      if (!operation || (due && operation.callMs > due.returnMs)) return { indexes, due }
      if (this.#isTaken[index]) continue
      indexes.push(index)
      if (!due || operation.returnMs < due.returnMs) due = operation
    }
  }

  #completedMoves(): Move[] {
    const moves: Move[] = []
    for (const index of this.#window().indexes) {
      const operation = this.#completed[index]
      if (!operation || !this.#leavesRoomFor(operation, this.#revision)) continue
      const { request, outcome } = operation
      if (this.#skipsSeenWrite(outcome.revision)) continue
      const effect = execute(request, this.#state, outcome.revision || -1)
      if (!fits(outcome, effect)) continue
      const move = {
        taken: index,
        changes: effect.changes,
        revision: this.#hasRevisions ? outcome.revision : 0,
      }
      if (move.changes.length === 0) return [move]
      moves.push(move)
    }
    return moves.reverse()
  }

  #leavesRoomFor(operation: OkOperation, revision: number): boolean {
    return !this.#hasRevisions || revision + (hasWritten(operation) ? 1 : 0) <= operation.outcome.revision
  }

  /** Whether advancing to `revision` would skip an unknown write that was observed at or before it. */
  #skipsSeenWrite(revision: number): boolean {
    const next = this.#seenRevisions[countBefore(this.#seenRevisions, (seen) => seen <= this.#revision)]
    return next !== undefined && next <= revision
  }

  #unknownMoves(): Move[] {
    const next = defined(this.#completed[this.#first], 'next operation')
    if (!this.#leavesRoomFor(next, this.#revision + 1)) return []
    const moves: Move[] = []
    for (const possible of this.#available()) {
      const isSeen = possible.revision > 0
      const revision = this.#hasRevisions ? Math.max(this.#revision + 1, possible.revision) : 0
      if (!this.#leavesRoomFor(next, revision) || this.#skipsSeenWrite(isSeen ? revision - 1 : revision))
        continue
      const { changes } = execute(
        possible.operation.request,
        this.#state,
        this.#hasRevisions ? possible.revision : -1,
      )
      if (changes.length > 0) moves.push({ taken: possible, changes, revision })
    }
    return moves
  }

  /** The unused unknown writes that have started by now. */
  #available(): readonly Possible[] {
    const untilMs = this.#window().due?.returnMs ?? 0
    return this.#possible.filter(
      (possible) => possible.operation.callMs <= untilMs && !this.#used.has(possible),
    )
  }

  #enter(move: Move | undefined): void {
    const frame: Frame = { parent: this.#path.at(-1), move, untried: [], hasTriedUnknown: false }
    this.#path.push(frame)
    for (const { key, entry } of move?.changes ?? []) this.#entries.set(key, entry)
    if (typeof move?.taken === 'number') {
      this.#isTaken[move.taken] = 1
      this.#takenCount += 1
      while (this.#isTaken[this.#first]) this.#first += 1
    } else if (move) this.#used.add(move.taken)
    if (this.#isKnownDeadEnd()) this.#leave()
    else frame.untried = this.#inHintedOrder(this.#completedMoves())
  }

  /** Adds the unknown writes that come next by their hints. That order affects only the search's speed. */
  #inHintedOrder(completed: Move[]): Move[] {
    const hintOf = (move: Move | undefined): number =>
      (typeof move?.taken === 'number' ? this.#completed[move.taken] : move?.taken.operation)?.hint ?? 0
    if (!this.#hasHints || this.#takenCount === this.#completed.length) return completed
    if (completed.some(({ changes }) => changes.length === 0)) return completed
    const last = hintOf(this.#path.findLast(({ move }) => hintOf(move) > 0)?.move)
    const later = this.#unknownMoves().filter((move) => hintOf(move) > last)
    return [...completed, ...later].sort((a, b) => hintOf(b) - hintOf(a))
  }

  #leave(): void {
    const move = this.#path.pop()?.move
    if (!move) return
    for (const { key, previous } of move.changes.toReversed()) this.#entries.set(key, previous)
    if (typeof move.taken === 'number') {
      this.#isTaken[move.taken] = 0
      this.#takenCount -= 1
      this.#first = Math.min(this.#first, move.taken)
    } else this.#used.delete(move.taken)
  }

  #fingerprint(): string {
    const entries = this.#state({ key: '', isPrefix: true }).map(({ key, value, modRevision }) => [
      key,
      value,
      modRevision,
    ])
    return JSON.stringify([this.#window().indexes, this.#revision, entries])
  }

  #rememberDeadEnd(): void {
    const here = this.#deadEnds.get(this.#takenCount) ?? new Map()
    this.#deadEnds.set(this.#takenCount, here)
    addTo(
      here,
      this.#fingerprint(),
      [...this.#used].filter(({ revision }) => !this.#hasRevisions || revision < 0),
    )
  }

  #isKnownDeadEnd(): boolean {
    const known = this.#deadEnds.get(this.#takenCount)?.get(this.#fingerprint())
    return known?.some((used) => used.every((possible) => this.#used.has(possible))) ?? false
  }

  /** Names the operation that does not fit here, and the last write to its keys. */
  #explain(): Violation {
    const stuck = defined(
      this.#hasRevisions ? this.#completed[this.#first] : this.#window().due,
      'next operation',
    )
    const parts = partsOf(stuck)
    const writer = this.#operationOf(
      this.#path.findLast(({ move }) =>
        move?.changes.some(({ key }) => parts.some((part) => covers(part, key))),
      ),
    )
    const held = describeEntries([...new Set(parts.flatMap(this.#state))])
    const message = `no order of the operations explains the response to #${stuck.id}: in the longest valid order, its keys hold ${held}`
    return {
      checker: 'linearizable',
      message,
      atMs: stuck.returnMs,
      operations: writer ? [writer.id, stuck.id] : [stuck.id],
      order: this.#path.slice(-orderShownMax).flatMap((frame) => this.#operationOf(frame)?.id ?? []),
    }
  }
}

function fits(response: OkOutcome, effect: Effect): boolean {
  const isSame = (expected: readonly Entry[], found: readonly Entry[] = []): boolean =>
    expected.length === found.length &&
    expected.every(({ key, value, modRevision }, index) => {
      const entry = found[index]
      return (
        entry?.key === key && entry.value === value && (modRevision < 0 || entry.modRevision === modRevision)
      )
    })
  return (
    response.succeeded === effect.succeeded &&
    effect.results.every((entries, step) => isSame(entries, response.results[step]))
  )
}

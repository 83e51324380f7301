/**
 * Searches for an order of operations that agrees with real time and that a model accepts. This is the
 * backtracking of Wing and Gong (1993) with Lowe's memoization (2017), which tries the operation that returns
 * first before the others. Three rules prune the search, and none can rule out the last valid order:
 *
 * - A read-only operation that is legal is placed at once. Moving it forward changes nothing for the others.
 * - Of several operations of one kind, only the first to return is tried. They could swap places.
 * - A position is not visited again with more pending operations used. No order needs a pending operation
 *   in itself, so pending operations are tried last, and shorter sequences of them before longer ones.
 */
import { assert, defined } from '../../../lib/platform/assert.ts'
import { isCompleted, isPending } from '../../history/model-operation.ts'
import { type Budget, type Task, turnSteps } from './budget.ts'
import { byDue, Frontier, type FrontierNode } from './frontier.ts'
import { PendingPool, type Use } from './pending-pool.ts'
import { type CandidateOperation, illegal, type Placed, type SearchSpace } from './space.ts'
import { TupleTable } from './tuple-table.ts'

export interface SearchResult {
  /** A valid order. If `stuck` is set, this is the partial order that got furthest in time. */
  readonly order: readonly Placed[]
  /** Set if there is no complete order: no order has this operation and all that return before it. */
  readonly stuck: CandidateOperation | undefined
  /** Whether `stuck` would have to be next after `order`. */
  readonly isLongest: boolean
}

/**
 * The subsets of the pending operations make a search exponential, so two approximations run beside it:
 * - `strict` places at most one between two completed operations. An order that it finds is valid.
 * - `lenient` may use each again after every completed operation. If it finds no order, there is none.
 *
 * `unlimited` is more lenient still, and may use each any number of times. It ends only if the states are
 * few.
 */
type Mode = 'exact' | 'strict' | 'lenient' | 'unlimited'

export function* findOrder(
  space: SearchSpace,
  budget: Budget,
  candidates = space.candidates,
): Task<SearchResult> {
  const exact = new LinearizationSearch(space, candidates, budget, 'exact')
  const running = new Set([exact])
  // Most searches hardly backtrack, so the approximations join only after this many turns.
  let turnsAlone = candidates.some(isPending) ? Math.ceil(candidates.length / 200) : Infinity
  for (;;) {
    for (const search of running) {
      if (!search.takeTurn()) continue
      const { mode, stuck } = search
      if (mode === 'exact' || (mode === 'strict' && !stuck))
        return { order: search.order(), stuck, isLongest: true }
      if (mode === 'lenient' && stuck)
        return { order: exact.order(), stuck, isLongest: stuck === exact.stuck }
      running.delete(search)
    }
    yield [...running].reduce((sum, { bytes }) => sum + bytes, space.bytes())
    if (--turnsAlone === 0)
      running
        .add(new LinearizationSearch(space, candidates, budget, 'strict'))
        .add(new LinearizationSearch(space, candidates, budget, 'lenient'))
  }
}

/** The end of an order. */
interface Node {
  readonly parent: Node | undefined
  /** Undefined at the start, and where an optional operation was left out. */
  readonly placed: CandidateOperation | undefined
  readonly state: number
  readonly used: Use | undefined
  /** The read-only operation that is the only move from here. */
  forced: FrontierNode | undefined
  /** The next node of the same frame. */
  next: Node | undefined
}

/** The orders that end with one completed operation and any pending ones after it, as a queue of nodes. */
interface Frame {
  readonly parent: Frame | undefined
  /** `taken` and `called` are what `Frontier.putBack` needs to restore the parent's frontier. */
  readonly taken: FrontierNode | undefined
  readonly called: number
  readonly dueMs: number
  /** The newest node, and the next move to try from it. */
  node: Node
  move: FrontierNode | 'omit' | undefined
  /** The oldest node after which some pending operation is untried, and the index of that one's kind. */
  source: Node | undefined
  kind: number
}

interface Visit {
  readonly used: Use | undefined
  readonly earlier: Visit | undefined
}

const candidateBytes = 300
const visitBytes = 120

export class LinearizationSearch {
  readonly mode: Mode
  /** The operation that is due after the furthest order. Undefined once that order is complete. */
  stuck: CandidateOperation | undefined = undefined
  readonly #space: SearchSpace
  readonly #budget: Budget
  readonly #frontier: Frontier
  readonly #pool: PendingPool
  readonly #hasReads: boolean
  readonly #positions: TupleTable
  /** By position, if there are pending operations. */
  readonly #visits: Visit[] = []
  #visitCount = 0
  #frame: Frame | undefined = undefined
  #furthest: Node | undefined = undefined

  constructor(space: SearchSpace, candidates: readonly CandidateOperation[], budget: Budget, mode: Mode) {
    budget.spend(10 * candidates.length)
    this.mode = mode
    this.#space = space
    this.#budget = budget
    this.#frontier = new Frontier(candidates.filter(isCompleted))
    this.#pool = new PendingPool(candidates.filter(isPending), budget)
    this.#hasReads = candidates.some(({ isReadOnly }) => isReadOnly)
    this.#positions = new TupleTable(this.#frontier.keyWith(0).length)
    this.#visit(0, undefined)
    this.#enter(nodeOf(undefined, undefined, 0, undefined), undefined, 0)
  }

  get bytes(): number {
    const { length } = this.#space.candidates
    return length * candidateBytes + this.#positions.bytes + this.#visitCount * visitBytes
  }

  /** @returns whether the search has ended */
  takeTurn(): boolean {
    const untilSteps = this.#budget.steps + turnSteps
    for (let frame = this.#frame; frame && this.stuck; frame = this.#frame) {
      if (this.#budget.steps > untilSteps) return false
      this.#budget.spend(1)
      if (frame.move) {
        this.#tryCompleted(frame, frame.move)
      } else if (frame.source) {
        this.#tryPending(frame, frame.source)
      } else {
        if (frame.taken) this.#frontier.putBack(frame.taken, frame.called)
        this.#frame = frame.parent
      }
    }
    return true
  }

  order(): readonly Placed[] {
    const order: Placed[] = []
    for (let node = this.#furthest; node; node = node.parent)
      if (node.placed) order.push({ index: node.placed.index, state: node.state })
    return order.reverse()
  }

  get #due(): FrontierNode {
    return defined(this.#frontier.first, 'the operation that returns first')
  }

  #tryCompleted(frame: Frame, move: FrontierNode | 'omit'): void {
    const { node } = frame
    if (typeof move === 'string') {
      frame.move = this.#due
      this.#advance(node, this.#due, undefined, node.state)
      return
    }
    frame.move = node.forced ? undefined : move.next
    if (move.candidate.isReadOnly && !node.forced) return
    const state = this.#space.step(node.state, move.candidate, frame.dueMs)
    if (state !== illegal && this.#isFirstOfKind(move)) this.#advance(node, move, move.candidate, state)
  }

  #isFirstOfKind({ candidate: { kind, isOptional }, previous }: FrontierNode): boolean {
    for (let link = previous; link; link = link.previous) {
      this.#budget.spend(1)
      if (link.candidate.kind === kind && link.candidate.isOptional === isOptional) return false
    }
    return true
  }

  #advance(parent: Node, link: FrontierNode, placed: CandidateOperation | undefined, state: number): void {
    const { called } = this.#frontier
    const used = this.mode === 'lenient' ? undefined : parent.used
    this.#frontier.take(link)
    if (this.#visit(state, used)) this.#enter(nodeOf(parent, placed, state, used), link, called)
    else this.#frontier.putBack(link, called)
  }

  #enter(node: Node, taken: FrontierNode | undefined, called: number): void {
    const source = this.#pool.kinds.length > 0 ? node : undefined
    const due = this.#frontier.first?.candidate
    const dueMs = due?.returnMs ?? Infinity
    const move = this.#firstMove(node, dueMs)
    this.#frame = { parent: this.#frame, taken, called, dueMs, node, move, source, kind: 0 }
    if (due && this.stuck && byDue(due, this.stuck) <= 0) return
    this.stuck = due
    this.#furthest = node
  }

  #firstMove(node: Node, dueMs: number): Frame['move'] {
    const { first } = this.#frontier
    for (let link = this.#hasReads ? first : undefined; link && !node.forced; link = link.next) {
      this.#budget.spend(1)
      if (link.candidate.isReadOnly && this.#space.step(node.state, link.candidate, dueMs) !== illegal)
        node.forced = link
    }
    return node.forced ?? (first?.candidate.isOptional ? 'omit' : first)
  }

  #tryPending(frame: Frame, source: Node): void {
    const { dueMs } = frame
    const kind = this.#pool.kinds[frame.kind++]
    const isClosed = source.forced !== undefined || this.#space.admitsPending?.(source.state) === false
    if (isClosed || !kind || kind.firstCallMs > dueMs) {
      frame.source = this.mode === 'strict' ? undefined : source.next
      frame.kind = 0
      return
    }
    this.#pool.select(source.used)
    const candidate = kind.members[kind.uses.length]
    if (!candidate || candidate.callMs > dueMs) return
    const state = this.#space.step(source.state, candidate, dueMs)
    if (state === illegal || state === source.state) return
    const used = this.mode === 'unlimited' ? undefined : this.#pool.with(kind)
    if (!this.#visit(state, used)) return
    frame.node.next = nodeOf(source, candidate, state, used)
    frame.node = frame.node.next
    frame.move = this.#firstMove(frame.node, dueMs)
  }

  /** @returns false if this position was reached before with a subset of `used` */
  #visit(state: number, used: Use | undefined): boolean {
    const { size } = this.#positions
    const key = this.#frontier.keyWith(state)
    const position = this.#positions.numberOf(key)
    this.#budget.spend(key.length)
    if (this.#pool.kinds.length === 0) return position === size
    assert(size === this.#visits.length, 'every position has a visit')
    const earlier = position === size ? undefined : this.#visits[position]
    if (earlier) this.#pool.select(used)
    for (let visit = earlier; visit; visit = visit.earlier) if (this.#pool.includes(visit.used)) return false
    this.#visits[position] = { used, earlier }
    this.#visitCount += 1
    return true
  }
}

function nodeOf(parent: Node['parent'], placed: Node['placed'], state: number, used: Node['used']): Node {
  return { parent, placed, state, used, forced: undefined, next: undefined }
}

/**
 * A graph in which an edge says that one transaction must precede another. It has millions of edges for a
 * long history, so vertices are numbers and edges are kept in typed arrays.
 *
 * The first vertices are the transactions. The others are junctions, which let a few edges stand for "each of
 * these transactions precedes each of those". A junction adds nothing to the length of a cycle.
 */
import { assert, defined } from '../../lib/platform/assert.ts'
import { byReturn, type Interval } from '../history/model-operation.ts'
import { countBefore } from './sorted.ts'

/** One step of a cycle. */
export interface Dependency {
  readonly to: number
  /** What the caller gave the edge that leaves the previous transaction, or `realTime`. */
  readonly label: number
}

/** The label of the edges that `addRealTime` adds. */
export const realTime = -1
export const realTimeText = 'returned before the call of'

const none = -1
/** Once it has a cycle, the search for a shorter one follows at most this many edges. It takes a second. */
const shorteningEdgesMax = 50_000_000

export class DependencyGraph {
  readonly #transactions: readonly Interval[]
  /** By vertex. The edges of a vertex form a linked list. */
  readonly #firstEdges = new IntegerList()
  /** By edge. */
  readonly #nextEdges = new IntegerList()
  readonly #targets = new IntegerList()
  readonly #labels = new IntegerList()

  constructor(transactions: readonly Interval[]) {
    this.#transactions = transactions
    this.addJunctions(transactions.length)
  }

  /** Returns the first of `count` consecutive vertices. */
  addJunctions(count: number): number {
    const first = this.#firstEdges.length
    for (let added = 0; added < count; added += 1) this.#firstEdges.push(none)
    return first
  }

  /** An edge between junctions must lead to a higher number. */
  addEdge(from: number, to: number, label: number = realTime): void {
    assert(this.#isTransaction(from) || this.#isTransaction(to) || from < to, 'junctions are in order')
    this.#nextEdges.push(this.#firstEdges.at(from))
    this.#firstEdges.set(from, this.#targets.length)
    this.#targets.push(to)
    this.#labels.push(label)
  }

  /** Adds that a transaction precedes all that were called after its return, through a junction for each. */
  addRealTime(hasReturned: (vertex: number) => boolean): void {
    const transactionAt = (vertex: number): Interval => defined(this.#transactions[vertex], 'a transaction')
    const returned = [...this.#transactions.keys()]
      .filter(hasReturned)
      .sort((a, b) => byReturn(transactionAt(a), transactionAt(b)))
    const first = this.addJunctions(returned.length)
    returned.forEach((vertex, moment) => {
      this.addEdge(vertex, first + moment)
      if (moment > 0) this.addEdge(first + moment - 1, first + moment)
    })
    const returnsMs = returned.map((vertex) => transactionAt(vertex).returnMs)
    this.#transactions.forEach(({ callMs }, vertex) => {
      const moments = countBefore(returnsMs, (returnMs) => returnMs < callMs)
      if (moments > 0) this.addEdge(first + moments - 1, vertex)
    })
  }

  /** The transactions in a topological order (Kahn 1962), or undefined if there is a cycle. */
  sort(): readonly number[] | undefined {
    const inDegrees = new IntegerList(this.#firstEdges.length)
    for (let edge = 0; edge < this.#targets.length; edge += 1) inDegrees.add(this.#targets.at(edge), 1)
    const queue = new IntegerList()
    for (let vertex = 0; vertex < inDegrees.length; vertex += 1)
      if (inDegrees.at(vertex) === 0) queue.push(vertex)
    const order: number[] = []
    for (let at = 0; at < queue.length; at += 1) {
      const vertex = queue.at(at)
      if (this.#isTransaction(vertex)) order.push(vertex)
      for (let edge = this.#firstEdges.at(vertex); edge !== none; edge = this.#nextEdges.at(edge))
        if (inDegrees.add(this.#targets.at(edge), -1) === 0) queue.push(this.#targets.at(edge))
    }
    return queue.length === inDegrees.length ? order : undefined
  }

  /**
   * A cycle with the fewest transactions. The graph must have one, and no transaction may lead to itself
   * through junctions alone.
   *
   * Each cycle is sought from its last transaction to be called, so a search skips all later ones.
   * Real time then confines it to the concurrent transactions, unless it finds a cycle.
   */
  shortestCycle(): readonly Dependency[] {
    const search: CycleSearch = {
      callsMs: this.#earliestCallsMs(),
      visitors: new IntegerList(this.#firstEdges.length),
      edgeCount: 0,
    }
    let shortest: readonly Dependency[] | undefined
    for (let start = 0; start < this.#transactions.length && shortest?.length !== 2; start += 1) {
      if (shortest === undefined) search.edgeCount = 0
      if (search.edgeCount > shorteningEdgesMax) break
      shortest = this.#cycleThrough(start, (shortest?.length ?? Infinity) - 1, search) ?? shortest
    }
    return defined(shortest, 'a cycle')
  }

  /** A breadth-first search in which only transactions count. */
  #cycleThrough(start: number, lengthMax: number, search: CycleSearch): readonly Dependency[] | undefined {
    const { callsMs, visitors } = search
    const startMs = defined(callsMs[start], 'a call')
    const queue: Path[] = [{ to: start, label: none, length: 0, previous: undefined }]
    for (const path of queue) {
      if (path.length >= lengthMax) break
      const pending: Dependency[] = [path]
      for (let from = pending.pop(); from !== undefined; from = pending.pop()) {
        for (let edge = this.#firstEdges.at(from.to); edge !== none; edge = this.#nextEdges.at(edge)) {
          search.edgeCount += 1
          const to = this.#targets.at(edge)
          if (visitors.at(to) === start + 1 || defined(callsMs[to], 'a call') > startMs) continue
          visitors.set(to, start + 1)
          const label = from === path ? this.#labels.at(edge) : from.label
          const next = { to, label, length: path.length + 1, previous: path }
          if (to === start) return stepsOf(next)
          if (this.#isTransaction(to)) queue.push(next)
          else pending.push(next)
        }
      }
    }
    return undefined
  }

  /**
   * For a junction, the earliest call among the transactions that it leads to. A transaction that leads
   * nowhere counts as never called. Otherwise one early append that timed out would draw every search along
   * its whole list.
   */
  #earliestCallsMs(): Float64Array {
    const callsMs = new Float64Array(this.#firstEdges.length)
    this.#transactions.forEach(({ callMs }, vertex) => {
      callsMs[vertex] = this.#firstEdges.at(vertex) === none ? Infinity : callMs
    })
    for (let junction = callsMs.length - 1; junction >= this.#transactions.length; junction -= 1) {
      let earliestMs = Infinity
      for (let edge = this.#firstEdges.at(junction); edge !== none; edge = this.#nextEdges.at(edge))
        earliestMs = Math.min(earliestMs, defined(callsMs[this.#targets.at(edge)], 'a call'))
      callsMs[junction] = earliestMs
    }
    return callsMs
  }

  #isTransaction(vertex: number): boolean {
    return vertex < this.#transactions.length
  }
}

/** What the searches from all transactions share. */
interface CycleSearch {
  readonly callsMs: Float64Array
  /** By vertex, 1 + the start of the last search that reached it. */
  readonly visitors: IntegerList
  edgeCount: number
}

interface Path extends Dependency {
  readonly length: number
  readonly previous: Path | undefined
}

function stepsOf(last: Path): readonly Dependency[] {
  const steps: Dependency[] = []
  for (let path = last; path.previous !== undefined; path = path.previous) steps.push(path)
  return steps.reverse()
}

/** A growing list of 32-bit integers outside the JavaScript heap. It begins with `length` zeros. */
class IntegerList {
  length: number
  #items: Int32Array

  constructor(length = 0) {
    this.length = length
    this.#items = new Int32Array(Math.max(length, 16))
  }

  at(index: number): number {
    return defined(this.#items[index], 'an integer')
  }

  set(index: number, value: number): void {
    this.#items[index] = value
  }

  /** Returns the sum. */
  add(index: number, amount: number): number {
    this.set(index, this.at(index) + amount)
    return this.at(index)
  }

  push(value: number): void {
    if (this.length === this.#items.length) {
      const larger = new Int32Array(2 * this.length)
      larger.set(this.#items)
      this.#items = larger
    }
    this.set(this.length, value)
    this.length += 1
  }
}

/**
 * Searches for an order of operations that agrees with real time and that a model accepts. Like
 * `../linearizable.ts`, it follows Wing and Gong (1993) with Lowe's memoization (2017). Operations without a
 * response are tried last, and a position is not visited again with more of them used.
 */
import { defined } from '../../../platform/assert.ts'

export interface Interval {
  readonly callMs: number
  /** Infinity if the operation never returned. */
  readonly returnMs: number
}

export interface SearchSpace<Operation, State> {
  readonly operations: readonly Operation[]
  readonly initial: State
  /** Undefined if the operation is illegal here. Equal states have the same id. */
  step(state: State, operation: Operation): State | undefined
  /** Receives an estimate of the memory that a new position takes. Returns why to give up, if at all. */
  spend(sizeBytes: number): string | undefined
}

export type SearchResult<Operation, State> =
  | { readonly result: 'held' }
  | { readonly result: 'unknown'; readonly reason: string }
  /** `stuck` had to be next after the longest valid `order`, which ends in `state`. */
  | {
      readonly result: 'violated'
      readonly order: readonly Operation[]
      /** The state after each operation of `order`. */
      readonly states: readonly State[]
      readonly state: State
      readonly stuck: Operation
    }

interface Position<Operation, State> {
  readonly parent: Position<Operation, State> | undefined
  readonly taken: Operation | undefined
  readonly state: State
  /** The completed operations that may be next, by index. All others below `called` are in the order. */
  readonly open: readonly number[]
  readonly called: number
  /** When the first of `open` returns. */
  readonly dueMs: number
  /** One bit for each operation without a response that is in the order. */
  readonly used: bigint
  /** How many moves have been tried from here. */
  tried: number
}

const positionBytes = 200

export function findOrder<Operation extends Interval, State extends { readonly id: number }>(
  space: SearchSpace<Operation, State>,
): SearchResult<Operation, State> {
  type At = Position<Operation, State>
  const sorted = space.operations.toSorted((a, b) => a.callMs - b.callMs)
  const completed = sorted.filter(({ returnMs }) => returnMs < Infinity)
  const pending = sorted.filter(({ returnMs }) => returnMs === Infinity)
  const bits = pending.map((_, index) => 1n << BigInt(index))
  const visited = new Map<string, bigint[]>()
  const lengthOf = ({ called, open }: At): number => called - open.length
  let furthest: At = {
    parent: undefined,
    taken: undefined,
    state: space.initial,
    ...refill(completed, [], 0),
    used: 0n,
    tried: 0,
  }
  for (let at: At | undefined = furthest; at; ) {
    if (at.open.length === 0) return { result: 'held' }
    const move: number = at.tried
    const index: number | undefined = at.open[move]
    const taken: Operation | undefined =
      index === undefined ? pending[move - at.open.length] : completed[index]
    if (taken === undefined || taken.callMs > at.dueMs) {
      at = at.parent
      continue
    }
    at.tried += 1
    const bit: bigint = index === undefined ? (bits[move - at.open.length] ?? 0n) : 0n
    const state: State | undefined = (at.used & bit) === 0n ? space.step(at.state, taken) : undefined
    if (state === undefined) continue
    const { open, called, dueMs }: Window =
      index === undefined ? at : refill(completed, at.open.toSpliced(move, 1), at.called)
    const used: bigint = at.used | bit
    const key = `${state.id} ${called} ${open.join()}`
    const known = visited.get(key) ?? []
    if (known.some((fewer) => (fewer & used) === fewer)) continue
    visited.set(key, [used, ...known.filter((more) => (more & used) !== used)])
    const reason = space.spend(positionBytes + key.length + pending.length / 8)
    if (reason) return { result: 'unknown', reason }
    at = { parent: at, taken, state, open, called, dueMs, used, tried: 0 }
    if (lengthOf(at) > lengthOf(furthest)) furthest = at
  }
  const path: At[] = []
  for (let at: At | undefined = furthest; at?.taken; at = at.parent) path.push(at)
  path.reverse()
  const stuck = furthest.open
    .map((index) => completed[index])
    .find((each) => each?.returnMs === furthest.dueMs)
  return {
    result: 'violated',
    order: path.flatMap(({ taken }) => taken ?? []),
    states: path.map(({ state }) => state),
    state: furthest.state,
    stuck: defined(stuck, 'the next operation'),
  }
}

type Window = Pick<Position<never, never>, 'open' | 'called' | 'dueMs'>

/** Adds to `open` the operations from index `from` on that were called before any of it returned. */
function refill(completed: readonly Interval[], open: number[], from: number): Window {
  let dueMs = Infinity
  for (const index of open) dueMs = Math.min(dueMs, completed[index]?.returnMs ?? Infinity)
  let called = from
  for (let next = completed[called]; next && next.callMs <= dueMs; next = completed[called]) {
    dueMs = Math.min(dueMs, next.returnMs)
    open.push(called)
    called += 1
  }
  return { open, called, dueMs }
}

/**
 * Checks the store's linearizability from client observations alone: is there an order of the operations that
 * agrees with real time and in which a single copy of the data produces every response? Watches and the log
 * are not used.
 */
import { assert, defined } from '../../lib/platform/assert.ts'
import { describeEntries } from '../history/describe.ts'
import type { KeyEntry, KeySelector, HistoryOperation } from '../history/history.ts'
import {
  Budget,
  defaultSearchLimits,
  inTurns,
  LimitReached,
  type SearchLimits,
  type Task,
} from './engine/budget.ts'
import { findOrder, type SearchResult } from './engine/search.ts'
import { illegal } from './engine/space.ts'
import { orderFlawOf } from './engine/verify.ts'
import { findInversion } from './inversion.ts'
import { type KeyPartition, partitionsOf, keySelectorsOf } from './partition.ts'
import { StoreSpace } from './store-space.ts'
import type { EntryLookup } from './transaction.ts'
import { mergeVerdicts, orderShownMax, type Verdict, verdictOf, type Violation } from './verdict.ts'

/**
 * Checks the transactions in `operations` against an initially empty store. It compares keys and values, and
 * revisions if every response has one. A guard may only name revisions that appear in a response.
 */
export function checkLinearizable(
  operations: readonly HistoryOperation[],
  limits: Pick<SearchLimits, 'stepsMax'> = {},
): Verdict {
  const budget = new Budget({ ...limitsFor(operations), ...limits })
  const results = inTurns(partitionsOf(operations), (partition) => checkPartition(partition, budget), budget)
  return mergeVerdicts(
    Array.from(results, ([{ keys, isAmbiguous }, found]) => {
      if (found === undefined) return verdictOf([])
      if (!(found instanceof LimitReached) && !isAmbiguous) return verdictOf([found])
      const why =
        found instanceof LimitReached
          ? `gave up after ${found.message}`
          : 'needs each value to be written only once'
      return verdictOf(
        [],
        [`the search for an order of the operations on ${keys.slice(0, 3).join(', ')} ${why}`],
      )
    }),
  )
}

/** A run has no option for the limits of the search, so the limits grow with the history. */
export function limitsFor({ length }: readonly HistoryOperation[]): SearchLimits {
  return {
    stepsMax: defaultSearchLimits.stepsMax + 1000 * length,
    memoryBytes: defaultSearchLimits.memoryBytes + 2000 * length,
  }
}

function* checkPartition(partition: KeyPartition, budget: Budget): Task<Violation | undefined> {
  const hasHints = partition.completed.some(({ hint }) => hint !== undefined)
  let space = new StoreSpace(partition, budget, hasHints)
  const inversion = findInversion(space.completed, space.firstToReturn)
  if (inversion) return inversion
  let search = yield* findOrder(space, budget)
  if (search.stuck && hasHints) {
    space = new StoreSpace(partition, budget)
    search = yield* findOrder(space, budget)
  }
  if (search.stuck) return violationOf(space, search)
  verify(space, search)
  return undefined
}

function verify(space: StoreSpace, { order }: SearchResult): void {
  const all = space.candidates.map(({ index }) => {
    const { callMs, returnMs, outcome } = space.operationAt(index)
    return { index, callMs, returnMs: outcome.type === 'ok' ? returnMs : Infinity }
  })
  let state = 0
  const placed = order.map(({ index }) => defined(all[index], 'operation', index))
  const flaw = orderFlawOf(placed, all, (operation) => (state = space.step(state, operation)) !== illegal)
  assert(flaw === undefined, `the order that was found ${flaw}`)
}

/** Names the operation that does not fit, and the last write to its keys. */
function violationOf(space: StoreSpace, { order, isLongest, ...search }: SearchResult): Violation {
  const stuck = space.operationAt(defined(search.stuck, 'the operation that does not fit').index)
  const message = `no order of the operations explains the response to #${stuck.id}`
  const violation = { checker: 'linearizable', message, atMs: stuck.returnMs, operations: [stuck.id] }
  if (!isLongest) return violation
  const heldAfter = (at: number) =>
    selectedEntriesOf(keySelectorsOf(stuck), space.stateOf(order[at]?.state ?? 0))
  const held = heldAfter(order.length - 1)
  const writer = order.findLast((_, at) => !areSameKeyEntries(heldAfter(at - 1), held))
  return {
    ...violation,
    message: `${message}: in the longest valid order, its keys hold ${describeEntries(held)}`,
    operations: writer ? [space.operationAt(writer.index).id, stuck.id] : [stuck.id],
    order: order.slice(-orderShownMax).map(({ index }) => space.operationAt(index).id),
  }
}

export function selectedEntriesOf(parts: readonly KeySelector[], state: EntryLookup): readonly KeyEntry[] {
  return [...new Set(parts.flatMap(state))].sort((a, b) => (a.key < b.key ? -1 : 1))
}

/** Compares what `describeEntries` shows. */
export function areSameKeyEntries(these: readonly KeyEntry[], those: readonly KeyEntry[]): boolean {
  const isSame = ({ key, value, modRevision }: KeyEntry, at: number): boolean =>
    those[at]?.key === key && those[at].value === value && those[at].modRevision === modRevision
  return these.length === those.length && these.every(isSame)
}

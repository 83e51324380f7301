/**
 * Decides transactions on lists to which each element is appended once. The longest read of a list shows the
 * order of its appends, so the values determine which transaction must precede which. A valid order exists
 * unless those dependencies and real time form a cycle (Kingsbury and Alvaro, "Elle", VLDB 2020).
 * A pending transaction takes part only if one of its elements was read.
 */
import { isDefined, itemsIn } from '../../../lib/platform/narrowing.ts'
import { type Exchange, isCompleted, nameOf } from '../../history/model-operation.ts'
import { type ValueKey, valueKey } from '../../history/values.ts'
import { addRealTime, type Graph, sortOrFindCycle } from '../dependency-graph.ts'
import { type Conflict, conflictOf, type Decision } from '../models/model.ts'
import { addTo } from '../sorted.ts'

export type ListStep = readonly [kind: 'r' | 'append', key: unknown, value: unknown]

type Transaction = Exchange<{ readonly value: readonly ListStep[] }, readonly ListStep[]>

/** What one transaction does with one list. */
interface Use {
  readonly transaction: Transaction
  /** The list as the transaction found it, without its own elements. */
  read: readonly ValueKey[] | undefined
  readonly appended: ValueKey[]
}

interface List {
  readonly key: ValueKey
  readonly uses: readonly Use[]
  /** The transaction with the longest read, and the writers of the elements of that read, in order. */
  readonly witness: Transaction | undefined
  readonly writers: readonly Use[]
  /** How many of the writers a read of this length has seen. */
  readonly writerCounts: ReadonlyMap<number, number>
}

/** A string stands for the end of a list's longest read. */
type Dependencies = Graph<Transaction | number | string>

const startsWith = (list: readonly ValueKey[], part: readonly ValueKey[], from = 0): boolean =>
  part.every((element, at) => list[from + at] === element)

export function decideLists(transactions: readonly Transaction[]): Decision | undefined {
  const usesByKey = new Map<ValueKey, Use[]>()
  for (const transaction of transactions) {
    const own = usesOf(transaction)
    if (!own) return conflictOf('the transaction contradicts itself', [transaction])
    for (const [key, use] of own) addTo(usesByKey, key, use)
  }
  const found = [...usesByKey].map(([key, uses]) => listOf(key, uses))
  const conflict = found.find((each) => each !== undefined && 'conflict' in each)
  const lists = found.filter((each) => each !== undefined && 'writers' in each)
  if (conflict) return conflict
  /** For each transaction that took effect, one whose response shows this. */
  const proofs = new Map(transactions.filter(isCompleted).map((each) => [each, each]))
  for (const { writers, witness } of lists)
    for (const { transaction } of writers)
      if (witness && !proofs.has(transaction)) proofs.set(transaction, witness)
  const graph: Dependencies = new Map([...proofs.keys()].map((each) => [each, []]))
  for (const list of lists) addDependencies(graph, list)
  addRealTime(graph, [...proofs.keys()], isCompleted)
  const { order, cycle } = sortOrFindCycle(graph)
  // Lists that repeat an element were left out. A cycle is then still a conflict, but an order may be wrong.
  if (order)
    return lists.length < found.length
      ? undefined
      : { order: order.filter((each) => typeof each === 'object') }
  const edges = cycle
    .map(({ to, ...edge }) => (typeof to === 'object' ? { to, ...edge } : undefined))
    .filter(isDefined)
  const names = edges.map(({ to }) => nameOf(to, to.id))
  const path = edges.map(({ label }, at) => `${label} ${names[at]}`).join(', which ')
  return conflictOf(
    `transactions form a cycle: ${names.at(-1)} ${path}`,
    edges.flatMap(({ to, witness }) => [
      to,
      proofs.get(to),
      typeof witness === 'object' ? witness : undefined,
    ]),
  )
}

/** Undefined if a read disagrees with the earlier steps of its own transaction. */
function usesOf(transaction: Transaction): ReadonlyMap<ValueKey, Use> | undefined {
  const uses = new Map<ValueKey, Use>()
  for (const [kind, name, value] of transaction.output ?? transaction.input.value) {
    const use = uses.get(valueKey(name)) ?? { transaction, read: undefined, appended: [] }
    uses.set(valueKey(name), use)
    if (kind === 'append') use.appended.push(valueKey(value))
    if (kind === 'append' || !isCompleted(transaction)) continue
    const seen = itemsIn(value).map(valueKey)
    use.read ??= seen.slice(0, seen.length - use.appended.length)
    const expected = [...use.read, ...use.appended]
    if (expected.length !== seen.length || !startsWith(seen, expected)) return undefined
  }
  return uses
}

/** Undefined if an element is appended twice, so that a read does not show who appended it. */
function listOf(key: ValueKey, uses: readonly Use[]): List | Conflict | undefined {
  const longest = uses.reduce((a, b) => ((b.read?.length ?? -1) > (a.read?.length ?? -1) ? b : a))
  const { read: elements = [], transaction: witness } = longest
  const fork = uses.find(({ read = [] }) => !startsWith(elements, read))
  if (fork)
    return conflictOf(`two reads of the list ${key} disagree on its order`, [fork.transaction, witness])
  const appends = uses.flatMap((use) => use.appended.map((element) => [element, use] as const))
  const writerOf = new Map(appends)
  if (writerOf.size < appends.length) return undefined
  const writers = new Set<Use>()
  const writerCounts = new Map([[0, 0]])
  const partial = `a read of the list ${key} has only some elements of a transaction, or has them in the wrong order`
  for (let length = 0, element = elements[0]; element !== undefined; element = elements[length]) {
    const writer = writerOf.get(element)
    const subject = `the list ${key} has the element ${element}`
    if (!writer) return conflictOf(`${subject}, whose append had failed or not begun`, [witness])
    if (writers.has(writer)) return conflictOf(`${subject} twice`, [witness])
    if (!startsWith(elements, writer.appended, length))
      return conflictOf(partial, [writer.transaction, witness])
    length += writer.appended.length
    writerCounts.set(length, writers.add(writer).size)
  }
  const torn = uses.find(({ read = [] }) => !writerCounts.has(read.length))
  if (torn) return conflictOf(partial, [torn.transaction])
  return { key, uses, witness, writers: [...writers], writerCounts }
}

function addDependencies(graph: Dependencies, { key, uses, witness, writers, writerCounts }: List): void {
  const appended = `appended to ${key} before`
  const wasRead = `had its append to ${key} read by`
  const missed = `missed the append to ${key} of`
  const observed = new Set(writers)
  const unobserved = uses.filter(
    (use) => use.appended.length > 0 && !observed.has(use) && graph.has(use.transaction),
  )
  // Every read precedes the appends that nobody has read. One vertex between them avoids a quadratic number
  // of edges. If one of those writers has itself read the whole list, it must be the first, and is that
  // vertex.
  const end =
    unobserved.find(({ read }) => read && writerCounts.get(read.length) === writers.length)?.transaction ??
    `${key}`
  for (const { transaction: to } of unobserved) if (to !== end) addTo(graph, end, { to, label: missed })
  for (const [at, { transaction }] of writers.entries()) {
    const to = writers[at + 1]?.transaction
    if (to) addTo(graph, transaction, { to, label: appended, witness })
  }
  for (const { transaction, read } of uses) {
    if (!read) continue
    const count = writerCounts.get(read.length) ?? 0
    const previous = writers[count - 1]?.transaction
    const next = writers[count]?.transaction ?? end
    if (previous) addTo(graph, previous, { to: transaction, label: wasRead })
    if (next !== transaction) addTo(graph, transaction, { to: next, label: missed })
  }
}

/**
 * Decides transactions on lists to which each element is appended once. The longest read of a list shows the
 * order of its appends, so the values determine which transaction must precede which. A valid order exists
 * unless those dependencies and real time form a cycle (Kingsbury and Alvaro, "Elle", VLDB 2020).
 * A pending transaction takes part only if one of its elements was read.
 *
 * The lists are examined one at a time, and only their edges are kept, so that a long history fits in memory.
 */
import { defined } from '../../../lib/platform/assert.ts'
import { type ValidOperation, isCompleted, operationNameOf } from '../../history/model-operation.ts'
import { type ValueKey, valueKey } from '../../history/values.ts'
import { type Dependency, DependencyGraph, realTime, realTimeText } from '../dependency-graph.ts'
import { type Conflict, conflictOf, type Decision } from '../models/model.ts'

export type ListStep = readonly [kind: 'r' | 'append', key: unknown, value: unknown]

type Transaction = ValidOperation<{ readonly value: readonly ListStep[] }, readonly ListStep[]>

/** What one transaction does with one list. */
interface Use {
  readonly transaction: Transaction
  /** The transaction's position in the history, and in the graph. */
  readonly vertex: number
  /** The list as the transaction found it, without its own elements. */
  read: readonly ValueKey[] | undefined
  readonly appended: ValueKey[]
}

interface List {
  readonly uses: readonly Use[]
  /** The transaction with the longest read, and the writers of the elements of that read, in order. */
  readonly witness: Transaction
  readonly writers: readonly Use[]
  /** How many of the writers a read of this length has seen. */
  readonly writerCounts: ReadonlyMap<number, number>
}

/** The label of an edge is its index here, plus this many for each earlier list. */
const dependencyKinds = ['appended', 'wasRead', 'missed'] as const
type DependencyKind = (typeof dependencyKinds)[number]

/** These complete the sentence "the source … the target". */
const dependencyTexts: Readonly<Record<DependencyKind, (key: ValueKey) => string>> = {
  appended: (key) => `appended to ${key} before`,
  wasRead: (key) => `had its append to ${key} read by`,
  missed: (key) => `missed the append to ${key} of`,
}

const startsWith = (list: readonly ValueKey[], part: readonly ValueKey[], from = 0): boolean =>
  part.every((element, at) => list[from + at] === element)

const stepsOf = ({ input, output }: Transaction): readonly ListStep[] => output ?? input.value

/** The value of a read, in which null is the empty list. */
export function elementsOf(value: unknown): readonly ValueKey[] {
  return Array.isArray(value) ? value.map(valueKey) : []
}

export function decideLists(transactions: readonly Transaction[]): Decision | undefined {
  const graph = new DependencyGraph(transactions)
  const transactionAt = (vertex: number): Transaction => defined(transactions[vertex], 'a transaction')
  const lists: { readonly key: ValueKey; readonly witness: Transaction }[] = []
  /** For each pending transaction that took effect, one whose response shows this. */
  const proofs = new Map<Transaction, Transaction>()
  let hasRepeatedElements = false
  for (const [key, uses] of usesByKey(transactions)) {
    const list = 'conflict' in uses ? uses : listOf(key, uses)
    if (list === undefined) {
      hasRepeatedElements = true
      continue
    }
    if ('conflict' in list) return list
    for (const { transaction } of list.writers)
      if (!isCompleted(transaction)) proofs.set(transaction, list.witness)
    addDependencies(graph, list, lists.length * dependencyKinds.length)
    lists.push({ key, witness: list.witness })
  }
  graph.addRealTime((vertex) => isCompleted(transactionAt(vertex)))
  const order = graph.sort()?.map(transactionAt)
  // Lists that repeat an element were left out. A cycle is then still a conflict, but an order may be wrong.
  if (order && hasRepeatedElements) return undefined
  // No edge leaves a pending transaction without a proof, so it is in no cycle.
  if (order) return { order: order.filter((each) => isCompleted(each) || proofs.has(each)) }

  const describe = ({ to, label }: Dependency) => {
    const target = transactionAt(to)
    if (label === realTime) return { target, text: realTimeText, witness: undefined }
    const { key, witness } = defined(lists[Math.floor(label / dependencyKinds.length)], 'a list')
    const kind = defined(dependencyKinds[label % dependencyKinds.length], 'a kind of dependency')
    return { target, text: dependencyTexts[kind](key), witness: kind === 'appended' ? witness : undefined }
  }
  const steps = graph.shortestCycle().map(describe)
  const names = steps.map(({ target }) => operationNameOf(target, target.id))
  const path = steps.map(({ text }, at) => `${text} ${names[at]}`).join(', which ')
  return conflictOf(
    `transactions form a cycle: ${names.at(-1)} ${path}`,
    steps.flatMap(({ target, witness }) => [target, proofs.get(target), witness]),
  )
}

/** A conflict stands for a read that disagrees with the earlier steps of its own transaction. */
function* usesByKey(
  transactions: readonly Transaction[],
): Generator<readonly [key: ValueKey, uses: readonly Use[] | Conflict]> {
  const steps = indexSteps(transactions)
  for (const [key, first] of steps.firstByKey) {
    const uses: Use[] = []
    for (let at = first; at >= 0; at = defined(steps.next[at], 'a step')) {
      const vertex = defined(steps.vertices[at], 'a step')
      const transaction = defined(transactions[vertex], 'a transaction')
      if (uses.at(-1)?.vertex !== vertex) uses.push({ transaction, vertex, read: undefined, appended: [] })
      const step = stepsOf(transaction)[defined(steps.positions[at], 'a step')]
      if (applyStep(defined(uses.at(-1), 'a use'), defined(step, 'a step'))) continue
      yield [key, conflictOf('the transaction contradicts itself', [transaction])]
      return
    }
    yield [key, uses]
  }
}

/** Numbers all steps, and links those of each key in their order. -1 ends a list. */
function indexSteps(transactions: readonly Transaction[]) {
  const count = transactions.reduce((sum, transaction) => sum + stepsOf(transaction).length, 0)
  const vertices = new Int32Array(count)
  const positions = new Int32Array(count)
  const next = new Int32Array(count).fill(-1)
  const firstByKey = new Map<ValueKey, number>()
  const lastByKey = new Map<ValueKey, number>()
  let at = 0
  transactions.forEach((transaction, vertex) => {
    stepsOf(transaction).forEach(([, name], position) => {
      const key = valueKey(name)
      const last = lastByKey.get(key)
      if (last === undefined) firstByKey.set(key, at)
      else next[last] = at
      lastByKey.set(key, at)
      vertices[at] = vertex
      positions[at] = position
      at += 1
    })
  })
  return { vertices, positions, next, firstByKey }
}

/** Returns whether the step agrees with the earlier ones. */
function applyStep(use: Use, [kind, , value]: ListStep): boolean {
  if (kind === 'append') use.appended.push(valueKey(value))
  if (kind === 'append' || !isCompleted(use.transaction)) return true
  const seen = elementsOf(value)
  use.read ??= use.appended.length === 0 ? seen : seen.slice(0, seen.length - use.appended.length)
  return (
    seen.length === use.read.length + use.appended.length &&
    startsWith(seen, use.read) &&
    startsWith(seen, use.appended, use.read.length)
  )
}

/** Undefined if an element is appended twice, so that a read does not show who appended it. */
function listOf(key: ValueKey, uses: readonly Use[]): List | Conflict | undefined {
  // The length -1 ranks a use without a read below a read of the empty list.
  const longest = uses.reduce((a, b) => ((b.read?.length ?? -1) > (a.read?.length ?? -1) ? b : a))
  const { read: elements = [], transaction: witness } = longest
  const fork = uses.find(({ read = [] }) => !startsWith(elements, read))
  if (fork)
    return conflictOf(`two reads of the list ${key} disagree on its order`, [fork.transaction, witness])
  const writerOf = new Map<ValueKey, Use>()
  for (const use of uses) {
    for (const element of use.appended) {
      if (writerOf.has(element)) return undefined
      writerOf.set(element, use)
    }
  }
  const writers = new Set<Use>()
  const writerCounts = new Map([[0, 0]])
  const partial = `a read of the list ${key} has only some elements of a transaction, or has them in the wrong order`
  for (let length = 0, element = elements[0]; element !== undefined; element = elements[length]) {
    const writer = writerOf.get(element)
    const refute = (flaw: string, reader: Transaction): Conflict =>
      conflictOf(`the list ${key} has the element ${element}${flaw}`, [reader])
    if (!writer) return refute(', whose append had failed or not begun', witness)
    if (writers.has(writer)) return refute(' twice', witness)
    if (writer.read?.[length] === element)
      return refute(' before the same transaction appends it', writer.transaction)
    if (!startsWith(elements, writer.appended, length))
      return conflictOf(partial, [writer.transaction, witness])
    length += writer.appended.length
    writerCounts.set(length, writers.add(writer).size)
  }
  const torn = uses.find(({ read = [] }) => !writerCounts.has(read.length))
  if (torn) return conflictOf(partial, [torn.transaction])
  return { uses, witness, writers: [...writers], writerCounts }
}

/**
 * Two chains of junctions give each transaction an edge to all that follow from this list, and not only to
 * the next, so that a cycle needs no transaction in between:
 *
 *     unseen + i   leads to the writers from the ith on, and to those whose appends nobody has read
 *     seen + i     leads to the readers that have seen the ith writer
 */
function addDependencies(graph: DependencyGraph, list: List, firstLabel: number): void {
  const { uses, writers, writerCounts } = list
  const link = (from: Use, kind: DependencyKind, to: number): void =>
    graph.addEdge(from.vertex, to, firstLabel + dependencyKinds.indexOf(kind))
  const unseen = graph.addJunctions(writers.length + 1)
  const seen = graph.addJunctions(writers.length)
  for (const [at, writer] of writers.entries()) {
    graph.addEdge(unseen + at, writer.vertex)
    graph.addEdge(unseen + at, unseen + at + 1)
    if (at > 0) graph.addEdge(seen + at - 1, seen + at)
    link(writer, 'wasRead', seen + at)
    link(writer, 'appended', unseen + at + 1)
  }
  const observed = new Set(writers)
  const unobserved = uses.filter((use) => use.appended.length > 0 && !observed.has(use))
  for (const { vertex } of unobserved) graph.addEdge(unseen + writers.length, vertex)
  let firstUnobserved: Use | undefined
  for (const use of uses) {
    if (!use.read) continue
    const count = defined(writerCounts.get(use.read.length), 'the writers of a read')
    if (count > 0) graph.addEdge(seen + count - 1, use.vertex)
    // A junction would lead a reader that also appends back to itself. Such a reader must be the next writer,
    // and otherwise forms a cycle with that one.
    const next = writers[count] ?? firstUnobserved
    if (use.appended.length === 0) {
      link(use, 'missed', unseen + count)
    } else if (next === use) {
      link(use, 'missed', unseen + count + 1)
    } else if (next !== undefined) {
      link(use, 'missed', next.vertex)
    } else {
      firstUnobserved = use
      for (const other of unobserved) if (other !== use) link(use, 'missed', other.vertex)
    }
  }
}

/**
 * Finds dependency cycles among the store's transactions on append-only lists. A list reveals the order of
 * its appends, so the values alone determine the dependencies. Revisions and watches are not used.
 *
 * Source: Kingsbury and Alvaro, "Elle: inferring isolation anomalies from experimental observations", VLDB
 * 2020.
 */
import { defined } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { branchOf, isOk, type HistoryOperation } from '../history/history.ts'
import { listKeys } from '../history/traffic.ts'
import { DependencyGraph, realTimeText } from './dependency-graph.ts'
import { addTo } from './sorted.ts'
import type { Violation } from './verdict.ts'

/** A list of comma-separated elements that an operation read or successfully wrote. */
interface ListObservation {
  readonly operation: HistoryOperation
  readonly value: string
  readonly isRead: boolean
}

const labels = ['appended before', 'was read by', 'missed the append of'] as const
type Link = (
  from: HistoryOperation | undefined,
  label: (typeof labels)[number],
  to: HistoryOperation | undefined,
) => void

export function* checkListAppend(operations: readonly HistoryOperation[]): Generator<Violation> {
  const writers = writersOf(operations)
  const graph = new DependencyGraph(operations)
  const vertices = new Map(operations.map((operation, vertex) => [operation, vertex]))
  const vertexOf = (operation: HistoryOperation): number => defined(vertices.get(operation), 'an operation')
  const operationAt = (vertex: number): HistoryOperation => defined(operations[vertex], 'an operation')
  const linked = new Set<HistoryOperation>()
  const link: Link = (from, label, to) => {
    if (!from || !to || from === to) return
    graph.addEdge(vertexOf(from), vertexOf(to), labels.indexOf(label))
    linked.add(from).add(to)
  }
  for (const [key, sightings] of sightingsOf(operations)) {
    const longest = sightings.reduce((a, b) => (b.value.length > a.value.length ? b : a))
    const elements = elementsOf(longest.value)
    const fork = sightings.find(({ value }) => value !== '' && !`${longest.value},`.startsWith(`${value},`))
    const order = elements.map((element) => writers.get(`${key} ${element}`)).filter(isDefined)
    if (fork)
      yield violation(`list ${key} was both [${fork.value}] and [${longest.value}]: an append was lost`, [
        fork.operation,
        longest.operation,
      ])
    else if (new Set(order).size < elements.length)
      yield violation(
        `list ${key} was [${longest.value}]: an element appears twice, or its append was rejected`,
        [longest.operation],
      )
    else addDependencies(link, order, sightings)
  }
  graph.addRealTime((vertex) => linked.has(operationAt(vertex)) && isOk(operationAt(vertex)))
  if (graph.sort()) return
  const cycle = graph
    .shortestCycle()
    .map(({ to, label }) => ({ to: operationAt(to), label: labels[label] ?? realTimeText }))
  const path = cycle.map(({ to, label }) => `${label} #${to.id}`).join(', which ')
  yield violation(
    `transactions form a cycle: #${cycle.at(-1)?.to.id} ${path}`,
    cycle.map(({ to }) => to),
  )
}

function violation(message: string, operations: readonly HistoryOperation[]): Violation {
  const atMs = Math.max(...operations.map(({ returnMs }) => returnMs))
  return { checker: 'list-append', message, atMs, operations: operations.map(({ id }) => id) }
}

const isList = ({ key }: { readonly key: string }): boolean => key.startsWith(listKeys.key)
const elementsOf = (value: string): readonly string[] => (value === '' ? [] : value.split(','))

/** By key and element, the operation that appended it, or may have. */
function writersOf(operations: readonly HistoryOperation[]): ReadonlyMap<string, HistoryOperation> {
  const writers = new Map<string, HistoryOperation>()
  for (const operation of operations) {
    const { request, outcome } = operation
    if (request.type !== 'txn' || outcome.type === 'failed') continue
    for (const step of branchOf(request, outcome.type === 'unknown' || outcome.succeeded))
      if (step.type === 'put' && isList(step))
        writers.set(`${step.key} ${elementsOf(step.value).at(-1)}`, operation)
  }
  return writers
}

function sightingsOf(
  operations: readonly HistoryOperation[],
): ReadonlyMap<string, readonly ListObservation[]> {
  const sightings = new Map<string, ListObservation[]>()
  for (const operation of operations.filter(isOk)) {
    const { request, outcome } = operation
    branchOf(request, outcome.succeeded).forEach((step, index) => {
      if (!isList(step)) return
      const entries = outcome.results[index] ?? []
      for (const { key, value } of entries) addTo(sightings, key, { operation, value, isRead: true })
      if (step.type === 'put') addTo(sightings, step.key, { operation, value: step.value, isRead: false })
      else if (entries.length === 0 && !step.isPrefix)
        addTo(sightings, step.key, { operation, value: '', isRead: true })
    })
  }
  return sightings
}

/** `order` holds the writers of one list's elements. */
function addDependencies(
  link: Link,
  order: readonly HistoryOperation[],
  sightings: readonly ListObservation[],
): void {
  order.forEach((writer, index) => link(writer, 'appended before', order[index + 1]))
  for (const { operation, value, isRead } of sightings) {
    if (!isRead) continue
    const { length } = elementsOf(value)
    link(order[length - 1], 'was read by', operation)
    link(operation, 'missed the append of', order[length])
  }
}

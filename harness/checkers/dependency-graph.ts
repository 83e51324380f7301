/** A graph in which an edge says that one transaction must precede another. */
import { byReturn, type Interval } from '../history/model-operation.ts'
import { addTo, countBefore } from './sorted.ts'

export interface Edge<V> {
  readonly to: V
  /** Completes the sentence "the source … the target". */
  readonly label: string
  /** A third transaction whose response shows the dependency. */
  readonly witness?: V | undefined
}

export type Graph<V> = Map<V, Edge<V>[]>

/**
 * Adds that an operation precedes all that were called after its return. A chain of numbers, one for each
 * return, avoids a quadratic number of edges.
 */
export function addRealTime<V, Operation extends V & Interval>(
  graph: Graph<V | number>,
  operations: readonly Operation[],
  hasReturned: (operation: Operation) => boolean,
): void {
  const label = 'returned before the call of'
  const returned = operations.filter(hasReturned).sort(byReturn)
  returned.forEach((operation, moment) => {
    addTo(graph, operation, { to: moment, label })
    addTo(graph, moment, { to: moment + 1, label })
  })
  for (const operation of operations) {
    const moments = countBefore(returned, ({ returnMs }) => returnMs < operation.callMs)
    if (moments > 0) addTo(graph, moments - 1, { to: operation, label })
  }
}

/**
 * A topological order, or else the shortest cycle through some vertex, in linear time and without recursion.
 */
export function sortOrFindCycle<V>(
  graph: Graph<V>,
):
  | { readonly order: readonly V[]; readonly cycle?: undefined }
  | { readonly order?: undefined; readonly cycle: readonly Edge<V>[] } {
  const marks = new Map<V, 'on-path' | 'done'>()
  const path: { readonly vertex: V; next: number }[] = []
  const finished: V[] = []
  const enter = (vertex: V): void => {
    if (marks.has(vertex)) return
    marks.set(vertex, 'on-path')
    path.push({ vertex, next: 0 })
  }
  for (const root of graph.keys()) {
    enter(root)
    for (let top = path.at(-1); top; top = path.at(-1)) {
      const edge = graph.get(top.vertex)?.[top.next]
      top.next += 1
      if (!edge) {
        marks.set(top.vertex, 'done')
        finished.push(top.vertex)
        path.pop()
      } else if (marks.get(edge.to) === 'on-path') return { cycle: shortestCycle(graph, edge.to) }
      else enter(edge.to)
    }
  }
  return { order: finished.reverse() }
}

function shortestCycle<V>(graph: Graph<V>, start: V): readonly Edge<V>[] {
  const reachedBy = new Map<V, { readonly from: V; readonly edge: Edge<V> }>()
  const queue: V[] = [start]
  for (const from of queue) {
    for (const edge of graph.get(from) ?? []) {
      if (reachedBy.has(edge.to)) continue
      reachedBy.set(edge.to, { from, edge })
      queue.push(edge.to)
    }
  }
  const edges: Edge<V>[] = []
  for (
    let step = reachedBy.get(start);
    step;
    step = step.from === start ? undefined : reachedBy.get(step.from)
  )
    edges.push(step.edge)
  return edges.reverse()
}

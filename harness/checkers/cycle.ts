/** Finds a short cycle in a directed graph, in linear time and without recursion. */

export interface Edge<V> {
  readonly to: V
  readonly label: string
}

type Graph<V> = ReadonlyMap<V, readonly Edge<V>[]>

/** The edges of the shortest cycle through some vertex; undefined when the graph has no cycle. */
export function findCycle<V>(graph: Graph<V>): readonly Edge<V>[] | undefined {
  const start = vertexOnCycle(graph)
  if (start === undefined) return undefined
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

function vertexOnCycle<V>(graph: Graph<V>): V | undefined {
  const marks = new Map<V, 'on-path' | 'done'>()
  const path: { readonly vertex: V; next: number }[] = []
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
        path.pop()
      } else if (marks.get(edge.to) === 'on-path') return edge.to
      else enter(edge.to)
    }
  }
  return undefined
}

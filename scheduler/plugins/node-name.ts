/** Restricts a pod with `spec.nodeName` to that node. */
import type { Plugin } from '../framework/extension-points.ts'
import { unresolvable } from '../framework/rejection.ts'

const name = 'NodeName'

export function nodeNamePlugin(): Plugin {
  return {
    name,
    hints: [{ resource: 'node', actions: ['add'] }],
    filter(_state, { pod }, node) {
      const wanted = pod.spec.nodeName ?? ''
      if (wanted === '' || wanted === node.name) return undefined
      return unresolvable(name, "node(s) didn't match the requested node name")
    },
  }
}

/** NodeDeclaredFeatures keeps a pod off the nodes whose kubelet lacks a feature that it needs (KEP-5328). */
import { undeclaredFeatures } from '../../lib/api/core/declared-features.ts'
import type { Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { unresolvable } from '../framework/rejection.ts'

const name = 'NodeDeclaredFeatures'

export function nodeDeclaredFeatures({ features }: Handle): Plugin {
  return {
    name,
    hints: [{ resource: 'node', actions: ['add', 'updateDeclaredFeatures'] }],
    preFilter: (_state, { pod: { spec } }) =>
      features.gates.NodeDeclaredFeatures && undeclaredFeatures({}, spec).length > 0
        ? undefined
        : { kind: 'skip' },
    filter: (_state, { pod: { spec } }, { node }) =>
      undeclaredFeatures(node, spec).length > 0
        ? unresolvable(name, "node(s) didn't match Pod's required features")
        : undefined,
  }
}

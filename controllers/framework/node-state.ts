/** Node predicates that several controllers share. */
import { findCondition } from '../../lib/api/meta/conditions.ts'
import type { Node } from '../../lib/api/persisted.ts'

export function isNodeReady(node: Node): boolean {
  return findCondition(node.status.conditions, 'Ready')?.status === 'True'
}

/** The out-of-service taint asserts that the machine is off, so nothing waits for its kubelet (KEP-2268). */
export function isOutOfService(node: Node): boolean {
  return node.spec.taints?.some(({ key }) => key === 'node.kubernetes.io/out-of-service') ?? false
}

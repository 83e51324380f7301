/** Keeps pods off cordoned nodes (`spec.unschedulable`), unless they tolerate the unschedulable taint. */
import { isTaintTolerated } from '../../lib/api/core/taints.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { Plugin } from '../framework/extension-points.ts'
import { unresolvable } from '../framework/rejection.ts'

const name = 'NodeUnschedulable'
const cordonTaint = { key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }

export function nodeUnschedulable(): Plugin {
  return {
    name,
    hints: [
      {
        resource: 'node',
        actions: ['add', 'updateTaint'],
        shouldRequeue: (pod, change) =>
          change.resource !== 'node' || change.next === undefined || isAllowed(pod, change.next),
      },
      { resource: 'ownPod', actions: ['updateTolerations'] },
    ],
    filter(_state, pod, { node }) {
      return isAllowed(pod, node) ? undefined : unresolvable(name, 'node(s) were unschedulable')
    },
  }
}

function isAllowed(pod: PodInfo, node: Node): boolean {
  return node.spec.unschedulable !== true || isTaintTolerated(pod.pod.spec.tolerations, cordonTaint)
}

/** An index of pods by node. */
import { pods as podResource } from '../../lib/api/core/pod.ts'
import type { ControllerContext } from './controller.ts'

export const nodeNameIndex = 'node-name'

/** Pods by the node that they are bound to. */
export function addNodeNameIndex(context: ControllerContext): void {
  context
    .informer(podResource)
    .addIndex(nodeNameIndex, (pod) => (pod.spec?.nodeName ? [pod.spec.nodeName] : []))
}

/** An index of pods by node. */
import { pods as podResource } from '../../lib/api/core/pod.ts'
import type { ControllerSetup } from './controller.ts'

export const nodeNameIndex = 'node-name'

/** Pods by the node that they are bound to. */
export function watchPodsByNode(setup: ControllerSetup): void {
  setup.watch(podResource).addIndex(nodeNameIndex, (pod) => (pod.spec.nodeName ? [pod.spec.nodeName] : []))
}

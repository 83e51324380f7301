/** The features that a node must declare to run a pod, or a change to it (KEP-5328). */
import type { Features } from '../features.ts'
import { deepEqual } from '../meta/json.ts'
import type { Node, PodSpec } from '../types.ts'
import { canRestartAll } from './restart-rules.ts'

const declarable = [
  'InPlacePodLevelResourcesVerticalScaling',
  'InPlacePodVerticalScalingInitContainers',
  'RestartAllContainersOnContainerExits',
] as const

/** A kubelet's `status.declaredFeatures`. */
export function declaredFeaturesOf({ gates }: Features): readonly string[] | undefined {
  const names = declarable.filter((gate) => gates[gate])
  return gates.NodeDeclaredFeatures && names.length > 0 ? names : undefined
}

/**
 * Returns the features that the node must declare but does not: for the change from `previous` to `spec`, or
 * without `previous` for a new pod.
 */
export function undeclaredFeatures(
  node: Pick<Node, 'status'>,
  spec: PodSpec,
  previous?: PodSpec,
): readonly string[] {
  const initResources = (of: PodSpec) =>
    of.initContainers
      ?.filter(({ restartPolicy }) => restartPolicy !== 'Always')
      .map(({ resources }) => resources)
  const isNeeded = {
    InPlacePodLevelResourcesVerticalScaling: previous && !deepEqual(spec.resources, previous.resources),
    InPlacePodVerticalScalingInitContainers:
      previous && !deepEqual(initResources(spec), initResources(previous)),
    RestartAllContainersOnContainerExits: !previous && canRestartAll(spec),
  }
  return declarable.filter((name) => isNeeded[name] && !node.status?.declaredFeatures?.includes(name))
}

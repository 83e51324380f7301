/** The DisruptionTarget condition, which tells a pod's owner why the pod is about to be deleted. */
import { setCondition } from '../../lib/api/meta/conditions.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import type { PodCondition } from '../../lib/api/types.ts'
import type { ControllerEnvironment } from './controller.ts'

/** The pod's conditions with this DisruptionTarget. */
export function withDisruptionTarget(
  context: ControllerEnvironment,
  pod: Pod,
  fields: Pick<PodCondition, 'status' | 'reason' | 'message'>,
): readonly PodCondition[] {
  const target: PodCondition = {
    type: 'DisruptionTarget',
    observedGeneration: trackedGeneration(context, pod),
    ...fields,
  }
  return setCondition(pod.status.conditions, target, context.now())
}

/** The `observedGeneration` for a pod's status, in the releases that have it. */
export function trackedGeneration({ features }: ControllerEnvironment, pod: Pod): number | undefined {
  return features.gates.PodObservedGenerationTracking ? pod.metadata.generation : undefined
}

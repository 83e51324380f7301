/**
 * Finds the time of the change that caused a write of endpoints. Proxies measure their latency from that
 * time.
 */
import { podCondition } from '../../lib/api/core/pod-conditions.ts'
import { withValueAt } from '../../lib/api/meta/json.ts'
import type { Pod, Service } from '../../lib/api/persisted.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import type { ReconcileContext } from '../framework/controller.ts'

export const triggerTimeAnnotation = 'endpoints.kubernetes.io/last-change-trigger-time'

/** When the readiness of each pod last changed, by the pod's name. */
const nothingSeen = (): { times?: ReadonlyMap<string, string> } => ({})

/**
 * The time of the earliest change since the last call. Undefined if no change has a known time, as when a pod
 * was deleted.
 */
export function nextTriggerTime(
  context: Pick<ReconcileContext, 'memory'>,
  service: Service,
  pods: readonly Pod[],
): string | undefined {
  const seen = context.memory(nothingSeen)
  const before = seen.times
  seen.times = new Map(
    pods.map((pod) => [pod.metadata.name, podCondition(pod, 'Ready')?.lastTransitionTime ?? '']),
  )
  if (!before) return service.metadata.creationTimestamp
  return [...seen.times]
    .filter(([name, time]) => time > (before.get(name) ?? ''))
    .map(([, time]) => time)
    .sort()[0]
}

export function withTriggerTime<T extends ApiObject>(object: T, time: string | undefined): T {
  return withValueAt(object, ['metadata', 'annotations', triggerTimeAnnotation], time)
}

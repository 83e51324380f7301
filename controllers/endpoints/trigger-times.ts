/** Dates the change that caused a write of endpoints, from which proxies measure their latency. */
import { podCondition } from '../../lib/api/core/pod-conditions.ts'
import { withValueAt } from '../../lib/api/meta/json.ts'
import type { Pod, Service } from '../../lib/api/persisted.ts'
import { type ApiObject, keyOf } from '../../lib/client/index.ts'

export const triggerTimeAnnotation = 'endpoints.kubernetes.io/last-change-trigger-time'

export class TriggerTimes {
  /** By Service and pod name, when the pod's readiness last changed. */
  readonly #seen = new Map<string, ReadonlyMap<string, string>>()

  /** The earliest change since the last call. Undefined if none has a time, as when a pod was deleted. */
  next(service: Service, pods: readonly Pod[]): string | undefined {
    const before = this.#seen.get(keyOf(service))
    const times = new Map(
      pods.map((pod) => [pod.metadata.name, podCondition(pod, 'Ready')?.lastTransitionTime ?? '']),
    )
    this.#seen.set(keyOf(service), times)
    if (!before) return service.metadata.creationTimestamp
    return [...times].flatMap(([name, time]) => (time > (before.get(name) ?? '') ? [time] : [])).sort()[0]
  }

  forget(key: string): void {
    this.#seen.delete(key)
  }
}

export function withTriggerTime<T extends ApiObject>(object: T, time: string | undefined): T {
  return withValueAt(object, ['metadata', 'annotations', triggerTimeAnnotation], time)
}

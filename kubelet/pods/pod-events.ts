/** Object references for pod events, and the events derived from status changes. Pure. */
import { findCondition } from '../../lib/api/meta/conditions.ts'
import type { Container, ContainerStatus, ObjectReference, PodStatus } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { allContainersOf, ephemeralContainersOf, initContainersOf } from './pod-model.ts'
import type { KubeletPod } from './pod.ts'

/** The pod, or one of its containers. */
export function podReferenceTo(pod: KubeletPod, container?: Container): ObjectReference {
  const { metadata } = pod
  const has = (all: readonly Container[]) => all.some(({ name }) => name === container?.name)
  const list = has(initContainersOf(pod))
    ? 'initContainers'
    : has(ephemeralContainersOf(pod))
      ? 'ephemeralContainers'
      : 'containers'
  const field = container && `spec.${list}{${container.name}}`
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    namespace: metadata.namespace,
    name: metadata.name,
    uid: metadata.uid,
    resourceVersion: metadata.resourceVersion,
    ...(field === undefined ? {} : { fieldPath: field }),
  }
}

interface BackoffEvent {
  readonly container: Container
  readonly type: 'Normal' | 'Warning'
  readonly message: string
}

/** The containers that have just entered a backoff, with the messages of their BackOff events. */
export function newBackoffs(
  pod: KubeletPod,
  before: PodStatus | undefined,
  after: PodStatus,
): readonly BackoffEvent[] {
  const { namespace, name, uid } = pod.metadata
  return allContainersOf(pod)
    .map((container): BackoffEvent | undefined => {
      const reason = waitingReasonOf(after, container.name)
      if (reason === waitingReasonOf(before, container.name)) return undefined
      if (reason === 'ImagePullBackOff')
        return { container, type: 'Normal', message: `Back-off pulling image "${container.image}"` }
      if (reason !== 'CrashLoopBackOff') return undefined
      const message = `Back-off restarting failed container ${container.name} in pod ${name}_${namespace}(${uid})`
      return { container, type: 'Warning', message }
    })
    .filter(isDefined)
}

/** The events for the changes of a pod's resize conditions. */
export function resizeEvents(
  minor: number,
  pod: KubeletPod,
  before: PodStatus | undefined,
  after: PodStatus,
): readonly (readonly [type: 'Normal' | 'Warning', reason: string, message: string])[] {
  const both = (type: string) => [before, after].map((status) => findCondition(status?.conditions, type))
  const [wasPending, pending] = both('PodResizePending')
  const [wasActive, active] = both('PodResizeInProgress')
  const eventOf = (type: 'Normal' | 'Warning', stage = '', error?: string) => {
    const containers = pod.spec.containers.map(({ name, resources }) => ({ name, resources }))
    const summary = JSON.stringify({ containers, generation: pod.metadata.generation, error })
    return [[type, `Resize${stage}`, `Pod resize ${stage.toLowerCase()}: ${summary}`]] as const
  }
  const completed = wasActive && !active ? eventOf('Normal', 'Completed') : []
  if (minor <= 34) return completed
  return [
    ...(pending && pending.reason !== wasPending?.reason
      ? eventOf('Warning', pending.reason, pending.message)
      : []),
    ...(active && !wasActive ? eventOf('Normal', 'Started') : []),
    ...(active?.reason && !wasActive?.reason ? eventOf('Warning', 'Error', active.message) : []),
    ...completed,
  ]
}

/** The waiting reason of an init, app or ephemeral container, if it is waiting. */
function waitingReasonOf(status: PodStatus | undefined, name: string): string | undefined {
  return findContainerStatus(status, name)?.state?.waiting?.reason
}

export function findContainerStatus(
  status: PodStatus | undefined,
  name: string,
): ContainerStatus | undefined {
  const all = [
    ...(status?.initContainerStatuses ?? []),
    ...(status?.containerStatuses ?? []),
    ...(status?.ephemeralContainerStatuses ?? []),
  ]
  return all.find((one) => one.name === name)
}

/** Object references for pod events, and the events derived from status changes. Pure. */
import type { Container, ObjectReference, PodStatus } from '../api/types.ts'
import { allContainersOf, ephemeralContainersOf, initContainersOf } from './pod-model.ts'
import type { Pod } from './pod.ts'

/** The pod, or one of its containers. */
export function referenceTo(pod: Pod, container?: Container): ObjectReference {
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

/** The containers that have just entered a backoff, with the messages of their BackOff events. */
export function newBackoffs(
  pod: Pod,
  before: PodStatus | undefined,
  after: PodStatus,
): readonly { readonly container: Container; readonly message: string }[] {
  const { namespace, name, uid } = pod.metadata
  return allContainersOf(pod).flatMap((container) => {
    const reason = waitingReasonOf(after, container.name)
    if (reason === waitingReasonOf(before, container.name)) return []
    if (reason === 'ImagePullBackOff')
      return [{ container, message: `Back-off pulling image "${container.image}"` }]
    if (reason !== 'CrashLoopBackOff') return []
    const message = `Back-off restarting failed container ${container.name} in pod ${name}_${namespace}(${uid})`
    return [{ container, message }]
  })
}

/** The waiting reason of an init, app or ephemeral container, if it is waiting. */
export function waitingReasonOf(status: PodStatus | undefined, name: string): string | undefined {
  const all = [
    ...(status?.initContainerStatuses ?? []),
    ...(status?.containerStatuses ?? []),
    ...(status?.ephemeralContainerStatuses ?? []),
  ]
  return all.find((one) => one.name === name)?.state?.waiting?.reason
}

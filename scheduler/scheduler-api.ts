/**
 * The scheduler's API requests, behind an interface so that tests can inject failures without a server.
 * `createSchedulerApi` implements it with the client.
 */
import { persistentVolumeClaims } from '../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../lib/api/core/persistent-volume.ts'
import { pods } from '../lib/api/core/pod.ts'
import { isConflict } from '../lib/api/meta/status.ts'
import type { PersistentVolume, PersistentVolumeClaim, Pod } from '../lib/api/persisted.ts'
import type { PodCondition } from '../lib/api/types.ts'
import type { ComponentClient } from '../lib/client/index.ts'
import type { PodInfo } from './cache/pod-info.ts'

/** A pod status update. For `nominatedNodeName`, '' clears it and undefined leaves it unchanged. */
export interface PodStatusChange {
  readonly condition?: PodCondition | undefined
  readonly nominatedNodeName?: string | undefined
}

export interface SchedulingEventText {
  readonly type: 'Normal' | 'Warning'
  readonly reason: string
  readonly message: string
  readonly annotations?: Readonly<Record<string, string>>
}

/** Every call throws ApiError or NetworkError, or the signal's reason. */
export interface SchedulerApi {
  /**
   * Binds the pod with this uid.
   * @throws Conflict if it already has a node, NotFound if it was deleted
   */
  bind(pod: PodInfo, nodeName: string, signal: AbortSignal): Promise<void>
  /** Reads the pod from the API server. */
  get(pod: PodInfo, signal: AbortSignal): Promise<Pod>
  patchStatus(pod: PodInfo, change: PodStatusChange, signal: AbortSignal): Promise<void>
  /**
   * Sets the condition, and then deletes the pod with its own grace period.
   * @throws Conflict if the pod is no longer in this version, or changes between the two requests
   */
  remove(pod: PodInfo, condition: PodCondition | undefined, signal: AbortSignal): Promise<void>
  /** Updates a volume, conditional on its resourceVersion. @throws Conflict */
  updateVolume(volume: PersistentVolume, signal: AbortSignal): Promise<void>
  /** Updates a claim, conditional on its resourceVersion. @throws Conflict */
  updateClaim(claim: PersistentVolumeClaim, signal: AbortSignal): Promise<void>
  /** Records an event asynchronously. */
  event(pod: PodInfo, event: SchedulingEventText): void
}

const conflictsMax = 5

export function createSchedulerApi(
  client: ComponentClient,
  recordEvent: (pod: Pod, event: SchedulingEventText) => void,
): SchedulerApi {
  return {
    async bind(pod, nodeName, signal) {
      const binding = {
        apiVersion: 'v1',
        kind: 'Binding',
        metadata: { name: pod.name, namespace: pod.namespace, uid: pod.uid },
        target: { kind: 'Node', name: nodeName },
      }
      const options = { signal }
      await client.resource(pods, pod.namespace).createSubresource(pod.name, 'binding', binding, options)
    },
    get: (pod, signal) => client.resource(pods, pod.namespace).get(pod.name, { signal }),
    patchStatus: (pod, change, signal) => patchStatus(client, pod, change, signal),
    async remove({ pod, name, namespace, uid }, condition, signal) {
      const resource = client.resource(pods, namespace)
      const patch = {
        metadata: { resourceVersion: pod.metadata.resourceVersion },
        status: { conditions: [condition] },
      }
      const options = { type: 'strategic', subresource: 'status', signal } as const
      const { resourceVersion } = (condition ? await resource.patch(name, patch, options) : pod).metadata
      await resource.delete(name, { preconditions: { uid, resourceVersion }, signal })
    },
    async updateVolume(volume, signal) {
      await client.resource(persistentVolumes).update(volume, { signal })
    },
    async updateClaim(claim, signal) {
      const options = { signal }
      await client.resource(persistentVolumeClaims, claim.metadata.namespace).update(claim, options)
    },
    event: (pod, event) => recordEvent(pod.pod, event),
  }
}

/**
 * The result of an attempt and a nomination are conditional on the pod's resourceVersion. Otherwise a request
 * that timed out could arrive later, and overwrite a newer result or the binding.
 */
async function patchStatus(
  client: ComponentClient,
  pod: PodInfo,
  change: PodStatusChange,
  signal: AbortSignal,
): Promise<void> {
  const status: Record<string, unknown> = {}
  if (change.condition) status.conditions = [change.condition]
  // In a merge, null removes the field.
  if (change.nominatedNodeName !== undefined) status.nominatedNodeName = change.nominatedNodeName || null
  const resource = client.resource(pods, pod.namespace)
  const options = { signal }
  const isResult = change.condition?.type === 'PodScheduled' || Boolean(change.nominatedNodeName)
  let { resourceVersion } = pod.pod.metadata
  for (let attempt = 1; ; attempt += 1) {
    const metadata = { uid: pod.uid, ...(isResult && { resourceVersion }) }
    try {
      await resource.patch(
        pod.name,
        { metadata, status },
        { ...options, type: 'strategic', subresource: 'status' },
      )
      return
    } catch (error) {
      if (!isResult || !isConflict(error) || attempt === conflictsMax) throw error
    }
    const current = await resource.get(pod.name, options)
    if (current.metadata.uid !== pod.uid || current.spec.nodeName) return
    resourceVersion = current.metadata.resourceVersion
  }
}

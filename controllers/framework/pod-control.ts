/**
 * Creates and deletes pods with expectations, for the ReplicaSet, Job, DaemonSet and StatefulSet controllers.
 * Source: Kubernetes pkg/controller/controller_utils.go (RealPodControl).
 */
import type { Resource } from '../../lib/api/kind.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { generateName } from '../../lib/api/meta/names.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { ApiError, isAlreadyExists, isNamespaceTerminating, isNotFound } from '../../lib/api/meta/status.ts'
import type { Persisted, Pod, Unsaved } from '../../lib/api/persisted.ts'
import type { PodTemplateSpec } from '../../lib/api/types.ts'
import type { ApiClient, ApiObject, EventRecorder } from '../../lib/client/index.ts'
import { defined, messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { Random } from '../../lib/platform/random.ts'
import type { Expectations } from './expectations.ts'
import { inBatches, slowStart } from './slow-start.ts'

/** The maximum number of pods created or deleted per reconcile (upstream's BurstReplicas). */
export const podBurstMax = 500

/** Builds a pod from a template, with `generateName` and a controller reference to `owner`. */
export function podFromTemplate<O extends ApiObject>(
  template: PodTemplateSpec | undefined,
  owner: Persisted<O>,
  resource: Resource<O>,
): Unsaved<Pod> {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      generateName: `${owner.metadata.name}-`,
      namespace: owner.metadata.namespace,
      labels: template?.metadata?.labels,
      annotations: template?.metadata?.annotations,
      finalizers: template?.metadata?.finalizers,
      ownerReferences: [ownerReferenceFor(owner, resource)],
    },
    spec: template?.spec,
  }
}

/** Whether a create may have succeeded despite the error. */
export function isUncertain(error: unknown): boolean {
  if (error instanceof NetworkError) return error.maybeDelivered
  return error instanceof ApiError && error.code >= 500 && error.code !== 503
}

/** When to requeue for `minReadySeconds`; undefined if no ready pod is waiting to become available. */
export function untilAvailableMs(
  minReadySeconds: number | undefined,
  status: { readonly ready: number | undefined; readonly available: number | undefined },
): number | undefined {
  const waitMs = (minReadySeconds ?? 0) * 1000
  return waitMs > 0 && status.ready !== status.available ? waitMs : undefined
}

export interface PodControl {
  readonly client: ApiClient
  readonly recorder: EventRecorder
  readonly expectations: Expectations
  readonly random: Random
}

export interface CreatePodsOptions {
  readonly owner: Persisted<ApiObject>
  readonly pods: readonly Unsaved<Pod>[]
  readonly signal: AbortSignal
}

/** Creates pods in slow-start batches. Returns the first error, after adjusting the expectations. */
export async function createPods(control: PodControl, options: CreatePodsOptions): Promise<unknown> {
  const { client, recorder, expectations, random } = control
  const { owner, pods, signal } = options
  const ownerUid = owner.metadata.uid
  if (pods.length === 0) return undefined
  expectations.expectCreations(ownerUid, pods.length)
  const resource = client.resource(podResource, owner.metadata.namespace)
  const result = await slowStart(pods.length, async (index) => {
    const pod = pods[index]
    if (!pod) return
    const name = pod.metadata.name ?? generateName(pod.metadata.generateName ?? '', random)
    try {
      await createNamed(() => resource.create({ ...pod, metadata: { ...pod.metadata, name } }, { signal }))
      recorder.event(owner, 'Normal', 'SuccessfulCreate', `Created pod: ${name}`)
    } catch (error) {
      sometimes('controllers: the response to a pod creation is lost', isUncertain(error))
      if (isUncertain(error)) expectations.creationUncertain(ownerUid)
      else expectations.creationFailed(ownerUid)
      if (!isNamespaceTerminating(error) && !isAlreadyExists(error)) {
        recorder.event(owner, 'Warning', 'FailedCreate', `Error creating: ${messageOf(error)}`)
      }
      throw error
    }
  })
  for (let index = 0; index < result.skipped; index += 1) expectations.creationFailed(ownerUid)
  return result.errors.find((error) => !isNamespaceTerminating(error))
}

/**
 * The controller draws the name, so that a create whose response was lost can be repeated without a
 * duplicate. If the repetition fails too, the outcome stays uncertain, and the informer settles it.
 */
async function createNamed(create: () => Promise<unknown>): Promise<void> {
  try {
    await create()
  } catch (error) {
    if (!(error instanceof NetworkError && error.maybeDelivered)) throw error
    await create().catch((second: unknown) => {
      if (!isAlreadyExists(second)) throw error
    })
  }
}

export interface DeletePodsOptions {
  readonly owner: Persisted<ApiObject>
  readonly pods: readonly Pod[]
  readonly signal: AbortSignal
}

/** Deletes pods with uid preconditions. Returns the first error other than NotFound. */
export async function deletePods(control: PodControl, options: DeletePodsOptions): Promise<unknown> {
  const { client, recorder, expectations } = control
  const { owner, pods, signal } = options
  const ownerUid = owner.metadata.uid
  if (pods.length === 0) return undefined
  expectations.expectDeletions(
    ownerUid,
    pods.map((pod) => pod.metadata.uid),
  )
  const resource = client.resource(podResource, owner.metadata.namespace)
  const errors = await inBatches(pods.length, async (index) => {
    const { name, uid } = defined(pods[index], 'pod', index).metadata
    try {
      await resource.delete(name, { preconditions: { uid }, signal })
      recorder.event(owner, 'Normal', 'SuccessfulDelete', `Deleted pod: ${name}`)
    } catch (error) {
      expectations.deletionObserved(ownerUid, uid)
      if (isNotFound(error)) return
      recorder.event(owner, 'Warning', 'FailedDelete', `Error deleting: ${messageOf(error)}`)
      throw error
    }
  })
  return errors[0]
}

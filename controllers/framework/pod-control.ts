/**
 * Creates and deletes the pods of ReplicaSets, Jobs and DaemonSets.
 *
 * Kubernetes keeps *expectations*: counts of the writes that its cache does not show yet. Here the barrier
 * makes the cache show every acknowledged write, so only a creation whose response was lost must be
 * remembered. Source: Kubernetes pkg/controller/controller_utils.go (RealPodControl).
 */
import type { Resource } from '../../lib/api/kind.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { generateName } from '../../lib/api/meta/names.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { ApiError, isAlreadyExists, isNamespaceTerminating } from '../../lib/api/meta/status.ts'
import type { Persisted, Pod, Unsaved } from '../../lib/api/persisted.ts'
import type { PodTemplateSpec } from '../../lib/api/types.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { ReconcileContext } from './controller.ts'
import { inBatches, slowStart } from './slow-start.ts'

/** The maximum number of pods created or deleted per reconcile (upstream's BurstReplicas). */
export const podBurstMax = 500

/** After this long, a creation with a lost response is assumed to have failed. */
export const uncertainGraceMs = 5000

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

/**
 * For each pod whose creation got no response, by name: the monotonic time until which it may still appear.
 */
const uncertainPods = (): Map<string, number> => new Map()

/** How long the owner must still wait for a pod that it may have created. Undefined if it may act. */
export function uncertainWaitMs(context: ReconcileContext, owner: ApiObject): number | undefined {
  const uncertain = context.memory(uncertainPods)
  const nowMs = context.platform.clock.monotonicMs()
  for (const [name, untilMs] of uncertain) {
    sometimes('controllers: a creation with a lost response is given up', untilMs <= nowMs)
    if (untilMs <= nowMs || context.read(podResource).get(owner.metadata.namespace, name))
      uncertain.delete(name)
  }
  return uncertain.size > 0 ? Math.min(...uncertain.values()) - nowMs : undefined
}

export interface PodOwner {
  readonly owner: Persisted<ApiObject>
  /** The source of its Events. */
  readonly component: string
}

/** Creates pods in slow-start batches. Returns the first error. */
export async function createPods(
  context: ReconcileContext,
  { owner, component }: PodOwner,
  pods: readonly Unsaved<Pod>[],
): Promise<unknown> {
  const { random, clock } = context.platform
  const recorder = context.recorder(component)

  const errors = await slowStart(pods, async (pod) => {
    const name = pod.metadata.name ?? generateName(pod.metadata.generateName ?? '', random)
    try {
      await createNamed(() => context.create(podResource, { ...pod, metadata: { ...pod.metadata, name } }))
      recorder.event(owner, 'Normal', 'SuccessfulCreate', `Created pod: ${name}`)
    } catch (error) {
      sometimes('controllers: the response to a pod creation is lost', isUncertain(error))
      if (isUncertain(error)) context.memory(uncertainPods).set(name, clock.monotonicMs() + uncertainGraceMs)
      if (!isNamespaceTerminating(error) && !isAlreadyExists(error)) {
        recorder.event(owner, 'Warning', 'FailedCreate', `Error creating: ${messageOf(error)}`)
      }
      throw error
    }
  })
  return errors.find((error) => !isNamespaceTerminating(error))
}

/**
 * The controller generates the pod's name itself, so that a create whose response was lost can be repeated
 * without making a duplicate. If the second attempt fails too, the outcome stays uncertain, and the owner
 * waits for the informer to show it.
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

/** Returns the first error. */
export async function deletePods(
  context: ReconcileContext,
  { owner, component }: PodOwner,
  pods: readonly Pod[],
): Promise<unknown> {
  const recorder = context.recorder(component)
  const errors = await inBatches(pods, async (pod) => {
    try {
      if (await context.delete(podResource, pod))
        recorder.event(owner, 'Normal', 'SuccessfulDelete', `Deleted pod: ${pod.metadata.name}`)
    } catch (error) {
      recorder.event(owner, 'Warning', 'FailedDelete', `Error deleting: ${messageOf(error)}`)
      throw error
    }
  })
  return errors[0]
}

/**
 * Manages the life of ResourceClaims around the scheduler's allocation. It makes a pod's claims from their
 * templates, and frees a claim's devices once no pod that could still run has it reserved.
 * Source: KEP-4381; Kubernetes pkg/controller/resourceclaim.
 */
import { isPodScheduled, isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { hashOf } from '../../lib/api/meta/hash.ts'
import { controllerOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { Pod, ResourceClaim } from '../../lib/api/persisted.ts'
import { claimFinalizer, podClaimAnnotation } from '../../lib/api/resource/names.ts'
import { claimNameOf, claimNamesOf } from '../../lib/api/resource/pod-claims.ts'
import { resourceClaimTemplates } from '../../lib/api/resource/resource-claim-template.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import type { PodResourceClaim } from '../../lib/api/types.ts'
import { keyOf, objectKey, splitKey } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import {
  afterCacheMiss,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { createOnce, ignoreNotFound } from '../framework/errors.ts'

const optional = { isOptional: true }
const nameStemMax = 56

export const resourceClaimController: Controller = {
  name: 'resourceclaim-controller',
  gate: 'DynamicResourceAllocation',
  start: (context) => {
    const pods = context.informer(podResource)
    const podQueue = context.reconciler('resource-claim-pods', {
      reconcile: (key, signal) => reconcilePod(context, key, signal),
    })
    const claimQueue = context.reconciler('resource-claims', {
      reconcile: (key, signal) => reconcileClaim(context, key, signal),
    })
    const enqueuePod = (pod: Pod): void => {
      if (pod.spec?.resourceClaims) podQueue.add(keyOf(pod))
      for (const name of claimNamesOf(pod)) claimQueue.add(objectKey(pod.metadata.namespace, name))
    }
    const enqueueWaitingPods = ({
      metadata,
    }: {
      readonly metadata: { readonly namespace?: string | undefined }
    }): void => {
      for (const pod of pods.list(metadata.namespace))
        if (pod.spec?.resourceClaims && pod.status?.phase === 'Pending') podQueue.add(keyOf(pod))
    }
    pods.onChange({ add: enqueuePod, update: (_, pod) => enqueuePod(pod), delete: enqueuePod })
    context.informer(resourceClaimTemplates, optional).onChange({ add: enqueueWaitingPods })
    context.informer(resourceClaims, optional).onChange({
      add: (claim) => {
        claimQueue.add(keyOf(claim))
        if (claim.status?.allocation) enqueueWaitingPods(claim)
      },
      update: (previous, claim) => {
        claimQueue.add(keyOf(claim))
        if (!previous.status?.allocation && claim.status?.allocation) enqueueWaitingPods(claim)
      },
      delete: enqueueWaitingPods,
    })
  },
}

/** Whether the pod will never use its devices again. */
function isDone(pod: Pod): boolean {
  return isPodTerminal(pod) || (pod.metadata.deletionTimestamp !== undefined && !isPodScheduled(pod))
}

async function reconcilePod(context: ControllerContext, key: string, signal: AbortSignal): Promise<void> {
  const { namespace, name } = splitKey(key)
  const pod = context.informer(podResource).get(namespace, name)
  if (!pod || isPodTerminal(pod) || pod.metadata.deletionTimestamp !== undefined) return
  for (const entry of pod.spec?.resourceClaims ?? []) {
    const claimName = claimNameOf(pod, entry)
    const claim =
      typeof claimName === 'string'
        ? context.informer(resourceClaims, optional).get(namespace, claimName)
        : undefined
    if (claim) await reserveIfBound(context, pod, claim, signal)
    // A claim that was deleted before the pod started is made again.
    else if (entry.resourceClaimTemplateName && claimName !== null && pod.status?.phase === 'Pending')
      await createClaim(context, pod, entry, signal).catch((error: unknown) => {
        if (!signal.aborted)
          context
            .recorder('resource_claim')
            .event(
              pod,
              'Warning',
              'FailedResourceClaimCreation',
              `PodResourceClaim ${entry.name}: ${messageOf(error)}`,
            )
        throw error
      })
  }
}

/** The name follows from the pod's uid, so that a repeated create cannot make a second claim. */
async function createClaim(
  context: ControllerContext,
  pod: Pod,
  entry: PodResourceClaim,
  signal: AbortSignal,
): Promise<void> {
  const { namespace, uid } = pod.metadata
  const template = context
    .informer(resourceClaimTemplates, optional)
    .get(namespace, entry.resourceClaimTemplateName ?? '')
  if (!template) throw new Error(`resource claim template "${entry.resourceClaimTemplateName}" not found`)
  const stem = `${pod.metadata.name}-${entry.name}`.slice(0, nameStemMax).replace(/[.-]+$/, '')
  const name = claimNameOf(pod, entry) ?? `${stem}-${hashOf([uid, entry.name]).slice(0, 6)}`
  const { labels, annotations } = template.spec.metadata ?? {}
  const metadata = {
    name,
    generateName: `${stem}-`,
    labels,
    annotations: { ...annotations, [podClaimAnnotation]: entry.name },
    ownerReferences: [ownerReferenceFor(pod, podResource)],
  }
  const claim = {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata,
    spec: template.spec.spec,
  }
  await createOnce(context.client.resource(resourceClaims, namespace).create(claim, { signal }))
  if (claimNameOf(pod, entry) === name) return
  const patch = {
    metadata: { uid },
    status: { resourceClaimStatuses: [{ name: entry.name, resourceClaimName: name }] },
  }
  const options = { type: 'strategic', subresource: 'status', signal } as const
  await ignoreNotFound(
    context.client.resource(podResource, namespace).patch(pod.metadata.name, patch, options),
  )
}

/** A pod that was created with a node name has bypassed the scheduler, which reserves claims otherwise. */
async function reserveIfBound(
  { client }: ControllerContext,
  pod: Pod,
  claim: ResourceClaim,
  signal: AbortSignal,
): Promise<void> {
  const { name, namespace, uid } = pod.metadata
  const { allocation, reservedFor = [] } = claim.status ?? {}
  if (
    !isPodScheduled(pod) ||
    !allocation ||
    claim.metadata.deletionTimestamp ||
    reservedFor.some((consumer) => consumer.uid === uid)
  )
    return
  const status = { ...claim.status, reservedFor: [...reservedFor, { resource: 'pods', name, uid }] }
  await client.resource(resourceClaims, namespace).updateStatus({ ...claim, status }, { signal })
}

async function reconcileClaim(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  let claim = context.informer(resourceClaims, optional).get(namespace, name)
  if (!claim) return undefined
  const [resource, pods] = [context.client.resource(resourceClaims, namespace), context.informer(podResource)]
  const { reservedFor: consumers = [], allocation } = claim.status ?? {}
  const reservedFor = []
  let result: ReconcileResult | undefined
  for (const consumer of consumers) {
    const isPod = !consumer.apiGroup && consumer.resource === 'pods'
    let pod = pods.get(namespace, consumer.name)
    // The cache may not show a new pod yet.
    if (isPod && pod?.metadata.uid !== consumer.uid) {
      pod = await ignoreNotFound(
        context.client.resource(podResource, namespace).get(consumer.name, { signal }),
      )
      sometimes(
        'claims: a live read finds a consumer that the cache lacks',
        pod?.metadata.uid === consumer.uid,
      )
      result = afterCacheMiss
    }
    if (!isPod || (pod?.metadata.uid === consumer.uid && !isDone(pod))) reservedFor.push(consumer)
  }
  const { finalizers = [], deletionTimestamp } = claim.metadata
  // Without the finalizer, someone other than the scheduler manages the allocation.
  const isFreed =
    finalizers.includes(claimFinalizer) &&
    reservedFor.length === 0 &&
    (consumers.length > 0 || deletionTimestamp !== undefined)
  if (reservedFor.length < consumers.length || (isFreed && allocation))
    claim = await resource.updateStatus(
      { ...claim, status: { ...claim.status, reservedFor, allocation: isFreed ? undefined : allocation } },
      { signal },
    )
  if (isFreed)
    await resource.update(
      {
        ...claim,
        metadata: { ...claim.metadata, finalizers: finalizers.filter((one) => one !== claimFinalizer) },
      },
      { signal },
    )
  // The garbage collector removes the claims of a deleted pod, but a finished one may be kept for long.
  const owner =
    claim.metadata.annotations?.[podClaimAnnotation] === undefined ? undefined : controllerOf(claim)
  const pod = owner && pods.get(namespace, owner.name)
  if (
    pod &&
    pod.metadata.uid === owner?.uid &&
    isDone(pod) &&
    reservedFor.length === 0 &&
    deletionTimestamp === undefined
  )
    await ignoreNotFound(resource.delete(name, { preconditions: { uid: claim.metadata.uid }, signal }))
  return result
}

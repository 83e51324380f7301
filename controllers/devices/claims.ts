/**
 * Manages the life of ResourceClaims around the scheduler's allocation. It makes a pod's claims from their
 * templates, and frees a claim's devices once the claim is not reserved for any pod that could still run.
 * Source: KEP-4381; Kubernetes pkg/controller/resourceclaim.
 */
import { isPodActive, isPodScheduled, isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { hashOf } from '../../lib/api/meta/hash.ts'
import { controllerOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { Pod, ResourceClaim } from '../../lib/api/persisted.ts'
import { claimFinalizer, podClaimAnnotation } from '../../lib/api/resource/names.ts'
import { resourceClaimNameOf } from '../../lib/api/resource/pod-claims.ts'
import { resourceClaimTemplates } from '../../lib/api/resource/resource-claim-template.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import type { PodResourceClaim } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { ensureCreated, ignoreNotFound } from '../framework/errors.ts'

const optional = { isOptional: true }
const nameStemMax = 56

export const resourceClaimController: ControllerDefinition = {
  name: 'resourceclaim-controller',
  gate: 'DynamicResourceAllocation',
  start: (setup) => {
    setup.watch(resourceClaimTemplates, optional)
    setup.reconcileEach(podResource, {
      name: 'resource-claim-pods',
      when: (pod) => pod.spec.resourceClaims !== undefined && isPodActive(pod),
      reconcile: reconcilePod,
    })
    setup.reconcileEach(resourceClaims, {
      name: 'resource-claims',
      scope: optional,
      reconcile: reconcileClaim,
    })
  },
}

/** Whether the pod will never use its devices again. */
function isDone(pod: Pod): boolean {
  return isPodTerminal(pod) || (pod.metadata.deletionTimestamp !== undefined && !isPodScheduled(pod))
}

async function reconcilePod(context: ReconcileContext, pod: Pod): Promise<void> {
  for (const entry of pod.spec.resourceClaims ?? []) {
    const name = resourceClaimNameOf(pod, entry)
    const claim = name ? context.read(resourceClaims, optional).get(pod.metadata.namespace, name) : undefined
    if (claim) await reserveIfBound(context, pod, claim)
    // A claim that was deleted before the pod started is made again.
    else if (entry.resourceClaimTemplateName && name !== null && pod.status.phase === 'Pending')
      await createClaim(context, pod, entry).catch((error: unknown) => {
        const message = `PodResourceClaim ${entry.name}: ${messageOf(error)}`
        if (!context.signal.aborted)
          context.recorder('resource_claim').event(pod, 'Warning', 'FailedResourceClaimCreation', message)
        throw error
      })
  }
}

/** The name follows from the pod's uid, so that a repeated create cannot make a second claim. */
async function createClaim(context: ReconcileContext, pod: Pod, entry: PodResourceClaim): Promise<void> {
  const { namespace, uid } = pod.metadata
  const template = context
    .read(resourceClaimTemplates, optional)
    .get(namespace, entry.resourceClaimTemplateName ?? '')
  // Pass the barrier before reporting a missing template. The failure becomes an Event, and a stale cache
  // could lack a template that exists.
  if (!template)
    return await context.irreversibly(() => {
      throw new Error(`resource claim template "${entry.resourceClaimTemplateName}" not found`)
    })
  const stem = `${pod.metadata.name}-${entry.name}`.slice(0, nameStemMax).replace(/[.-]+$/, '')
  const name = resourceClaimNameOf(pod, entry) ?? `${stem}-${hashOf([uid, entry.name]).slice(0, 6)}`
  const { labels, annotations } = template.spec.metadata ?? {}
  const metadata = {
    namespace,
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
  await ensureCreated(context.create(resourceClaims, claim))
  if (resourceClaimNameOf(pod, entry) === name) return
  const status = { resourceClaimStatuses: [{ name: entry.name, resourceClaimName: name }] }
  await ignoreNotFound(
    context.patch(podResource, pod, { status }, { type: 'strategic', subresource: 'status' }),
  )
}

/**
 * Reserves the claim for a pod that was created with a node name. Such a pod bypasses the scheduler, which
 * normally makes the reservation.
 */
async function reserveIfBound(context: ReconcileContext, pod: Pod, claim: ResourceClaim): Promise<void> {
  const { name, uid } = pod.metadata
  const { allocation, reservedFor = [] } = claim.status
  if (
    !isPodScheduled(pod) ||
    !allocation ||
    claim.metadata.deletionTimestamp ||
    reservedFor.some((consumer) => consumer.uid === uid)
  )
    return
  const status = { ...claim.status, reservedFor: [...reservedFor, { resource: 'pods', name, uid }] }
  await context.updateStatus(resourceClaims, { ...claim, status })
}

async function reconcileClaim(context: ReconcileContext, claim: ResourceClaim): Promise<void> {
  const podOf = ({ name, uid }: { readonly name: string; readonly uid: string }): Pod | undefined => {
    const pod = context.read(podResource).get(claim.metadata.namespace, name)
    return pod?.metadata.uid === uid ? pod : undefined
  }
  const { reservedFor: consumers = [], allocation } = claim.status
  const reservedFor = consumers.filter((consumer) => {
    if (consumer.apiGroup || consumer.resource !== 'pods') return true
    const pod = podOf(consumer)
    return pod !== undefined && !isDone(pod)
  })
  const { finalizers = [], deletionTimestamp } = claim.metadata
  // Without the finalizer, someone other than the scheduler manages the allocation.
  const isFreed =
    finalizers.includes(claimFinalizer) &&
    reservedFor.length === 0 &&
    (consumers.length > 0 || deletionTimestamp !== undefined)
  // Delete a finished pod's claims here. The garbage collector would wait for the pod's deletion.
  const owner =
    claim.metadata.annotations?.[podClaimAnnotation] === undefined ? undefined : controllerOf(claim)
  const ownerPod = owner && podOf(owner)
  const isObsolete =
    ownerPod && isDone(ownerPod) && reservedFor.length === 0 && deletionTimestamp === undefined
  const hasLostConsumer = reservedFor.length < consumers.length
  const status = { ...claim.status, reservedFor, allocation: isFreed ? undefined : allocation }
  const hasNewStatus = hasLostConsumer || (isFreed && allocation)
  const updated = hasNewStatus ? await context.updateStatus(resourceClaims, { ...claim, status }) : claim
  const latest = isFreed ? await context.removeFinalizer(resourceClaims, updated, claimFinalizer) : updated
  if (isObsolete && latest) await context.delete(resourceClaims, latest)
}

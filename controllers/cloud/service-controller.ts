/**
 * Provisions a load balancer for each LoadBalancer Service that has no `loadBalancerClass`.
 *
 *     needs one ──▶ add finalizer ──▶ ensure ──▶ set status.loadBalancer
 *     no longer needs one, or is deleted ──▶ ensureDeleted ──▶ clear status and finalizer
 *
 * Source: k8s.io/cloud-provider controllers/service.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { services } from '../../lib/api/core/service.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { Node, Service } from '../../lib/api/persisted.ts'
import type { LoadBalancerStatus } from '../../lib/api/types.ts'
import { keyOf, splitKey } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { CloudContext, CloudController } from './context.ts'
import type { LoadBalancers } from './provider.ts'

export const cleanupFinalizer = 'service.kubernetes.io/load-balancer-cleanup'
const excludedLabel = 'node.kubernetes.io/exclude-from-external-load-balancers'
const deletionTaint = 'ToBeDeletedByClusterAutoscaler'

export function serviceController(loadBalancers: LoadBalancers): CloudController {
  return {
    name: 'service-lb-controller',
    start: (context) => {
      loadBalancers.initialize?.(context)
      const ofServices = context.informer(services)
      const ofNodes = context.informer(nodes)
      const queue = context.reconciler('service-lb', {
        reconcile: (key, signal) => reconcile(context, loadBalancers, key, signal),
      })
      const enqueue = (service: Service) => {
        if (wantsLoadBalancer(service) || isOurs(service)) queue.add(keyOf(service))
      }
      ofServices.onChange({ add: enqueue, update: (_previous, next) => enqueue(next) })
      const enqueueAll = () => ofServices.list().forEach(enqueue)
      ofNodes.onChange({
        add: enqueueAll,
        update: (previous, next) => {
          if (balancingKey(previous) !== balancingKey(next)) enqueueAll()
        },
        delete: enqueueAll,
      })
    },
  }
}

export function wantsLoadBalancer({ metadata, spec }: Service): boolean {
  return (
    spec?.type === 'LoadBalancer' &&
    spec.loadBalancerClass === undefined &&
    metadata.deletionTimestamp === undefined
  )
}

/**
 * The nodes that may receive traffic. Unready nodes are used if none is ready, because their kernel rules
 * still forward. With the `Local` policy the health check port decides. Pure.
 */
export function balancedNodes(all: readonly Node[], service: Service): readonly Node[] {
  const usable = all.filter(isBalancerNode)
  if (service.spec?.externalTrafficPolicy === 'Local') return usable
  const ready = usable.filter(isReady)
  return ready.length > 0 ? ready : usable
}

/** Whether the traffic of load balancers may enter the cluster at this node. */
export function isBalancerNode({ metadata, spec }: Node): boolean {
  return (
    metadata.labels?.[excludedLabel] === undefined && !spec?.taints?.some(({ key }) => key === deletionTaint)
  )
}

function isOurs({ metadata }: Service): boolean {
  return (metadata.finalizers ?? []).includes(cleanupFinalizer)
}

function isReady({ status }: Node): boolean {
  return status?.conditions?.some(({ type, status: value }) => type === 'Ready' && value === 'True') ?? false
}

function balancingKey(node: Node): string {
  const { metadata, spec, status } = node
  return JSON.stringify([isReady(node), metadata.labels?.[excludedLabel], spec?.taints, status?.addresses])
}

async function reconcile(
  context: CloudContext,
  loadBalancers: LoadBalancers,
  key: string,
  signal: AbortSignal,
): Promise<void> {
  const { namespace, name } = splitKey(key)
  const service = context.informer(services).get(namespace, name)
  if (service === undefined) return
  const events = context.recorder('service-controller')
  try {
    if (wantsLoadBalancer(service)) await ensure(context, loadBalancers, service, signal)
    else if (isOurs(service)) {
      events.event(service, 'Normal', 'DeletingLoadBalancer', 'Deleting load balancer')
      await loadBalancers.ensureDeleted(service)
      await writeStatus(context, service, {}, signal)
      await writeFinalizers(context, service, false, signal)
      events.event(service, 'Normal', 'DeletedLoadBalancer', 'Deleted load balancer')
    }
  } catch (error) {
    if (isNotFound(error) || signal.aborted) return
    events.event(
      service,
      'Warning',
      'SyncLoadBalancerFailed',
      `Error syncing load balancer: ${messageOf(error)}`,
    )
    throw error
  }
}

async function ensure(
  context: CloudContext,
  loadBalancers: LoadBalancers,
  service: Service,
  signal: AbortSignal,
): Promise<void> {
  const isNew = !isOurs(service)
  const events = context.recorder('service-controller')
  if (isNew) {
    events.event(service, 'Normal', 'EnsuringLoadBalancer', 'Ensuring load balancer')
    await writeFinalizers(context, service, true, signal)
  }
  const chosen = balancedNodes(context.informer(nodes).list(), service)
  const status = await loadBalancers.ensure(service, chosen)
  await writeStatus(context, service, status, signal)
  if (isNew) events.event(service, 'Normal', 'EnsuredLoadBalancer', 'Ensured load balancer')
}

async function writeStatus(
  context: CloudContext,
  service: Service,
  loadBalancer: LoadBalancerStatus,
  signal: AbortSignal,
): Promise<void> {
  const { namespace, name } = service.metadata
  const before = service.status?.loadBalancer?.ingress ?? []
  if (deepEqual(before, loadBalancer.ingress ?? [])) return
  const patch = { status: { loadBalancer: { ingress: loadBalancer.ingress ?? null } } }
  await context.client
    .resource(services, namespace)
    .patch(name, patch, { type: 'merge', subresource: 'status', signal })
}

/** Conditional on the resourceVersion, because other controllers also edit the list. */
async function writeFinalizers(
  context: CloudContext,
  service: Service,
  isWanted: boolean,
  signal: AbortSignal,
): Promise<void> {
  const { namespace, name } = service.metadata
  const client = context.client.resource(services, namespace)
  const { metadata } = await client.get(name, { signal })
  const others = (metadata.finalizers ?? []).filter((finalizer) => finalizer !== cleanupFinalizer)
  const finalizers = isWanted ? [...others, cleanupFinalizer] : others
  if (finalizers.length === (metadata.finalizers ?? []).length) return
  const { resourceVersion } = metadata
  await client.patch(name, { metadata: { resourceVersion, finalizers } }, { type: 'merge', signal })
}

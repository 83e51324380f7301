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
import { isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import type { Node, Service } from '../../lib/api/persisted.ts'
import type { LoadBalancerStatus } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { isNodeReady } from '../framework/node-state.ts'
import { ignoreChanges } from '../framework/reads.ts'
import type { LoadBalancers } from './provider.ts'

export const balancerCleanupFinalizer = 'service.kubernetes.io/load-balancer-cleanup'
const excludedLabel = 'node.kubernetes.io/exclude-from-external-load-balancers'
const deletionTaint = 'ToBeDeletedByClusterAutoscaler'

export function serviceController(loadBalancers: LoadBalancers): ControllerDefinition {
  return {
    name: 'service-lb-controller',
    start: (setup) => {
      loadBalancers.initialize?.(setup)
      setup.watch(nodes)
      setup.reconcileEach(services, {
        name: 'service-lb',
        when: (service) => wantsLoadBalancer(service) || isOurs(service),
        reconcile: (context, service) => reconcile(context, loadBalancers, service),
      })
    },
  }
}

export function wantsLoadBalancer({ metadata, spec }: Service): boolean {
  return (
    spec.type === 'LoadBalancer' &&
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
  if (service.spec.externalTrafficPolicy === 'Local') return usable
  const ready = usable.filter(isNodeReady)
  return ready.length > 0 ? ready : usable
}

/** Whether the traffic of load balancers may enter the cluster at this node. */
export function isBalancerNode({ metadata, spec }: Node): boolean {
  return (
    metadata.labels?.[excludedLabel] === undefined && !spec.taints?.some(({ key }) => key === deletionTaint)
  )
}

function isOurs({ metadata }: Service): boolean {
  return (metadata.finalizers ?? []).includes(balancerCleanupFinalizer)
}

/**
 * The parts of a Node that affect load balancers. The Node's regular status reports must not cause calls to
 * the cloud.
 */
function balancingFacts(node: Node): unknown {
  return [isNodeReady(node), isBalancerNode(node), node.status.addresses]
}

async function reconcile(
  context: ReconcileContext,
  loadBalancers: LoadBalancers,
  service: Service,
): Promise<void> {
  const isWanted = wantsLoadBalancer(service)
  const chosen = isWanted ? balancedNodes(context.read(nodes).only(balancingFacts).list(), service) : []

  const report = (type: 'Normal' | 'Warning', reason: string, message: string): void =>
    context.recorder('service-controller').event(service, type, reason, message)
  try {
    if (isWanted) {
      const isNew = !isOurs(service)
      if (isNew) report('Normal', 'EnsuringLoadBalancer', 'Ensuring load balancer')
      const finalizers = [...(service.metadata.finalizers ?? []), balancerCleanupFinalizer]
      const held = isNew ? await context.setFields(services, service, { metadata: { finalizers } }) : service
      if (!held) return
      const all = context.read(services).only(ignoreChanges).list()
      await writeStatus(
        context,
        held,
        await context.irreversibly(() => loadBalancers.ensure(service, chosen, all)),
      )
      if (isNew) report('Normal', 'EnsuredLoadBalancer', 'Ensured load balancer')
    } else {
      report('Normal', 'DeletingLoadBalancer', 'Deleting load balancer')
      await context.irreversibly(() => loadBalancers.ensureDeleted(service))
      await context.removeFinalizer(
        services,
        await writeStatus(context, service, {}),
        balancerCleanupFinalizer,
      )
      report('Normal', 'DeletedLoadBalancer', 'Deleted load balancer')
    }
  } catch (error) {
    if (isNotFound(error) || isConflict(error) || context.signal.aborted) return
    report('Warning', 'SyncLoadBalancerFailed', `Error syncing load balancer: ${messageOf(error)}`)
    throw error
  }
}

async function writeStatus(
  context: ReconcileContext,
  service: Service,
  { ingress }: LoadBalancerStatus,
): Promise<Service> {
  if (deepEqual(service.status.loadBalancer?.ingress ?? [], ingress ?? [])) return service
  const patch = { status: { loadBalancer: { ingress: ingress ?? null } } }
  return context.patch(services, service, patch, { type: 'merge', subresource: 'status' })
}

/**
 * Maintains one route per pod CIDR through its node, so that pods are reachable from outside the nodes. Only
 * routes to deleted nodes are removed. Source: k8s.io/cloud-provider controllers/route.
 */
import { nodes } from '../../lib/api/core/node.ts'
import type { Node } from '../../lib/api/persisted.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import type { CloudRoute, CloudRoutes } from './provider.ts'

const checkMs = 10_000

export function routeController(routes: CloudRoutes): ControllerDefinition {
  return {
    name: 'node-route-controller',
    start: (setup) => {
      // Remember the routes of deleted nodes, because the provider's list does not say who made a route.
      const gone = new Map<string, CloudRoute>()
      setup
        .watch(nodes)
        .onChange({ delete: (node) => routesOf(node).forEach((route) => gone.set(keyOf(route), route)) })
      const queue = setup.reconcileKeys({
        name: 'node-route',
        sources: [setup.keysOf(nodes, { keys: () => ['all'], only: routesOf })],
        reconcile: (context) => reconcile(context, routes, gone),
      })
      setup.every('node-route', checkMs, async () => queue.add('all'))
    },
  }
}

async function reconcile(
  context: ReconcileContext,
  routes: CloudRoutes,
  gone: Map<string, CloudRoute>,
): Promise<void> {
  const present = new Set((await routes.list()).map(keyOf))
  const wanted = context.read(nodes).only(routesOf).list().flatMap(routesOf)
  const missing = wanted.filter((route) => !present.has(keyOf(route)))

  for (const [key, route] of [...gone]) {
    if (!wanted.some((other) => keyOf(other) === key)) await context.irreversibly(() => routes.delete(route))
    gone.delete(key)
  }
  for (const route of missing) await context.irreversibly(() => routes.create(route))
}

/** One route per IP family that both the node and its pods have. Pure. */
export function routesOf({ spec, status }: Node): readonly CloudRoute[] {
  const addresses = (status.addresses ?? []).filter(({ type }) => type === 'InternalIP')
  const ranges = spec.podCIDRs ?? (spec.podCIDR ? [spec.podCIDR] : [])
  return ranges
    .map((destinationCidr) => {
      const own = addresses.find(({ address }) => address.includes(':') === destinationCidr.includes(':'))
      return own ? { destinationCidr, nodeAddress: own.address } : undefined
    })
    .filter(isDefined)
}

function keyOf({ destinationCidr, nodeAddress }: CloudRoute): string {
  return `${destinationCidr} ${nodeAddress}`
}

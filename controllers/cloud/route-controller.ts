/**
 * Maintains one route per pod CIDR through its node, so that pods are reachable from outside the nodes. Only
 * routes to deleted nodes are removed. Source: k8s.io/cloud-provider controllers/route.
 */
import { nodes } from '../../lib/api/core/node.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { CloudController } from './context.ts'
import type { Route, Routes } from './provider.ts'

const checkMs = 10_000

export function routeController(routes: Routes): CloudController {
  return {
    name: 'node-route-controller',
    start: (context) => {
      const ofNodes = context.informer(nodes)
      const gone = new Map<string, Route>()
      const queue = context.reconciler('node-route', {
        reconcile: async () => {
          const wanted = ofNodes.list().flatMap(routesOf)
          for (const [key, route] of gone) {
            if (!wanted.some((other) => keyOf(other) === key)) await routes.delete(route)
            gone.delete(key)
          }
          const present = new Set((await routes.list()).map(keyOf))
          for (const route of wanted) if (!present.has(keyOf(route))) await routes.create(route)
        },
      })
      const enqueue = () => queue.add('all')
      ofNodes.onChange({
        add: enqueue,
        update: (previous, next) => {
          if (routesOf(previous).map(keyOf).join() !== routesOf(next).map(keyOf).join()) enqueue()
        },
        delete: (node) => {
          for (const route of routesOf(node)) gone.set(keyOf(route), route)
          enqueue()
        },
      })
      context.every('node-route', checkMs, async () => enqueue())
    },
  }
}

/** One route per IP family that both the node and its pods have. Pure. */
export function routesOf({ spec, status }: Node): readonly Route[] {
  const addresses = (status?.addresses ?? []).filter(({ type }) => type === 'InternalIP')
  const ranges = spec?.podCIDRs ?? (spec?.podCIDR ? [spec.podCIDR] : [])
  return ranges.flatMap((destinationCidr) => {
    const own = addresses.find(({ address }) => address.includes(':') === destinationCidr.includes(':'))
    return own ? [{ destinationCidr, nodeAddress: own.address }] : []
  })
}

function keyOf({ destinationCidr, nodeAddress }: Route): string {
  return `${destinationCidr} ${nodeAddress}`
}

/**
 * Annotates nodes with how long kubelets may cache Secrets and ConfigMaps. The TTL grows with the cluster.
 * Source: Kubernetes pkg/controller/ttl/ttl_controller.go.
 */
import { nodes } from '../lib/api/core/node.ts'
import type { Node } from '../lib/api/persisted.ts'
import { keyOf } from '../lib/client/index.ts'
import type { Controller, ControllerContext } from './framework/controller.ts'
import { ignoreNotFound } from './framework/errors.ts'

export const ttlAnnotation = 'node.alpha.kubernetes.io/ttl'

/** The ranges overlap, so that adding and removing one node does not rewrite every node. */
const steps = [
  { min: 0, max: 100, seconds: 0 },
  { min: 90, max: 500, seconds: 15 },
  { min: 450, max: 1000, seconds: 30 },
  { min: 900, max: 2000, seconds: 60 },
  { min: 1800, max: 10_000, seconds: 300 },
  { min: 9000, max: Number.POSITIVE_INFINITY, seconds: 600 },
] as const

/** Returns the TTL step for `count` nodes, given the current `step`. Pure. */
export function nextStep(step: number, count: number): number {
  let next = step
  while (next < steps.length - 1 && count > (steps[next]?.max ?? 0)) next += 1
  while (next > 0 && count < (steps[next]?.min ?? 0)) next -= 1
  return next
}

export const nodeTtlController: Controller = {
  name: 'ttl-controller',
  start: (context) => {
    const all = context.informer(nodes)
    let step = 0
    const queue = context.reconciler('node-ttl', {
      reconcile: (name, signal) => reconcile(context, { name, seconds: steps[step]?.seconds ?? 0, signal }),
    })
    const count = () => {
      const next = nextStep(step, all.list().length)
      if (next === step) return
      step = next
      for (const node of all.list()) queue.add(keyOf(node))
    }
    all.onChange({
      add: (node) => {
        queue.add(keyOf(node))
        count()
      },
      update: (_, node) => {
        if (!isAnnotated(node, steps[step]?.seconds ?? 0)) queue.add(keyOf(node))
      },
      delete: count,
    })
  },
}

function isAnnotated({ metadata }: Node, seconds: number): boolean {
  return metadata.annotations?.[ttlAnnotation] === String(seconds)
}

async function reconcile(
  context: ControllerContext,
  { name, seconds, signal }: { name: string; seconds: number; signal: AbortSignal },
): Promise<void> {
  const node = context.informer(nodes).get(undefined, name)
  if (!node || isAnnotated(node, seconds)) return
  const patch = { metadata: { annotations: { [ttlAnnotation]: String(seconds) } } }
  await ignoreNotFound(context.client.resource(nodes).patch(name, patch, { type: 'strategic', signal }))
}

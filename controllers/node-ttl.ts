/**
 * Annotates nodes with how long kubelets may cache Secrets and ConfigMaps. The TTL grows with the cluster.
 * Source: Kubernetes pkg/controller/ttl/ttl_controller.go.
 */
import { nodes } from '../lib/api/core/node.ts'
import type { Node } from '../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'
import { ignoreNotFound, throwIfFailed } from './framework/errors.ts'
import { inBatches } from './framework/slow-start.ts'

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

export const nodeTtlController: ControllerDefinition = {
  name: 'ttl-controller',
  start: (setup) => {
    // The TTL depends on the number of nodes, so all of them share one key.
    const sources = [setup.keysOf(nodes, { keys: () => ['nodes'], only: annotationOf })]
    setup.reconcileKeys({ name: 'node-ttl', sources, reconcile })
  },
}

const firstStep = (): { step: number } => ({ step: 0 })

function annotationOf({ metadata }: Node): string | undefined {
  return metadata.annotations?.[ttlAnnotation]
}

async function reconcile(context: ReconcileContext): Promise<void> {
  const all = context.read(nodes).only(annotationOf).list()
  const memory = context.memory(firstStep)
  memory.step = nextStep(memory.step, all.length)
  const seconds = String(steps[memory.step]?.seconds ?? 0)
  const outdated = all.filter((node) => annotationOf(node) !== seconds)

  const patch = { metadata: { annotations: { [ttlAnnotation]: seconds } } }
  const errors = await inBatches(outdated, (node) =>
    ignoreNotFound(context.patch(nodes, node, patch, { type: 'strategic' })),
  )
  throwIfFailed(errors[0])
}

/**
 * Pod garbage collection. It deletes pods whose node no longer exists, terminating pods that are unscheduled
 * or on an out-of-service node, and terminated pods above a threshold.
 * Source: Kubernetes pkg/controller/podgc/gc_controller.go.
 */
import { nodes } from '../lib/api/core/node.ts'
import { isPodScheduled, isPodTerminal, isPodTerminating } from '../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import { parseApiTime } from '../lib/api/meta/time.ts'
import type { Pod } from '../lib/api/persisted.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { compareTexts } from './framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'
import { trackedGeneration, withDisruptionTarget } from './framework/disruption-target.ts'
import { catchRejection, throwIfFailed } from './framework/errors.ts'
import { isNodeReady, isOutOfService } from './framework/node-state.ts'

const periodMs = 20_000
/** How long a node must be missing before its pods are deleted. */
const quarantineMs = 40_000
/** Upstream's `--terminated-pod-gc-threshold`. */
export const terminatedMax = 12_500

export interface ObservedPods {
  readonly pods: readonly Pod[]
  /** Nodes that have been missing for the whole quarantine. */
  readonly isNodeGone: (name: string) => boolean
  /** Nodes that are not ready and that an operator has declared out of service. */
  readonly shutDownNodes: ReadonlySet<string>
  readonly terminatedMax: number
}

export interface PodGcPlan {
  /** Pods whose node is gone. They are marked as failed, and then deleted. */
  readonly orphaned: readonly Pod[]
  /**
   * Terminating pods that no kubelet will finish, because they are unscheduled or their node is shut down.
   */
  readonly abandoned: readonly Pod[]
  /** The oldest terminated pods above the threshold. */
  readonly terminated: readonly Pod[]
}

/** Selects the pods to delete. Pure. */
export function planPodGc(observed: ObservedPods): PodGcPlan {
  const { pods, isNodeGone, shutDownNodes } = observed
  const orphaned = pods.filter((pod) => isPodScheduled(pod) && isNodeGone(pod.spec.nodeName ?? ''))
  const abandoned = pods.filter(
    (pod) => isPodTerminating(pod) && (!isPodScheduled(pod) || shutDownNodes.has(pod.spec.nodeName ?? '')),
  )
  const ended = pods.filter((pod) => isPodTerminal(pod) && !isPodTerminating(pod) && !orphaned.includes(pod))
  const created = (pod: Pod) => parseApiTime(pod.metadata.creationTimestamp) ?? 0
  const oldestFirst = [...ended].sort(
    (a, b) => created(a) - created(b) || compareTexts(a.metadata.uid, b.metadata.uid),
  )
  return {
    orphaned,
    abandoned,
    terminated: oldestFirst.slice(0, Math.max(ended.length - observed.terminatedMax, 0)),
  }
}

export const podGcController: ControllerDefinition = {
  name: 'pod-garbage-collector-controller',
  start: (setup) => {
    setup.watch(podResource)
    setup.watch(nodes)
    setup.every('pod-gc', periodMs, collect)
  },
}

async function collect(context: ReconcileContext): Promise<void> {
  const pods = context.read(podResource).list()
  const gone = findGoneNodes(context, pods)
  const shutDown = context.read(nodes).list(undefined, (node) => isOutOfService(node) && !isNodeReady(node))
  const shutDownNodes = new Set(shutDown.map(({ metadata }) => metadata.name))
  const plan = planPodGc({ pods, shutDownNodes, isNodeGone: (name) => gone.has(name), terminatedMax })
  const orphaned = new Set(plan.orphaned)
  let refusal: unknown
  for (const pod of new Set([...orphaned, ...plan.abandoned, ...plan.terminated])) {
    refusal = (await catchRejection(failAndDelete(context, pod, orphaned.has(pod)))) ?? refusal
    sometimes('pod collector: a node is confirmed missing', orphaned.has(pod))
  }
  throwIfFailed(refusal)
}

/** When each node was first found missing, in monotonic time, by name. */
const noMissingNodes = (): Map<string, number> => new Map()

/** Finds the pods' nodes that have been missing for the quarantine period. */
function findGoneNodes(context: ReconcileContext, pods: readonly Pod[]): ReadonlySet<string> {
  const nowMs = context.platform.clock.monotonicMs()
  const sinceMs = context.memory(noMissingNodes)
  const missing = new Set(pods.filter(isPodScheduled).map(({ spec }) => spec.nodeName ?? ''))
  for (const { metadata } of context.read(nodes).list()) missing.delete(metadata.name)
  for (const name of sinceMs.keys()) if (!missing.has(name)) sinceMs.delete(name)
  for (const name of missing) if (!sinceMs.has(name)) sinceMs.set(name, nowMs)
  return new Set([...sinceMs].filter(([, atMs]) => nowMs - atMs >= quarantineMs).map(([name]) => name))
}

/** Force-deletes a pod. A non-terminal one is first marked Failed, so that its owner counts the failure. */
async function failAndDelete(context: ReconcileContext, pod: Pod, isOrphaned: boolean): Promise<void> {
  const cause = { status: 'True', reason: 'DeletionByPodGC', message: 'PodGC: node no longer exists' }
  const conditions = isOrphaned ? withDisruptionTarget(context, pod, cause) : pod.status.conditions
  const status = { phase: 'Failed', conditions, observedGeneration: trackedGeneration(context, pod) }
  const ended = isPodTerminal(pod) ? pod : await context.setFields(podResource, pod, { status })
  if (ended) await context.delete(podResource, ended, { gracePeriodSeconds: 0 })
}

/**
 * Pod garbage collection. It deletes pods whose node no longer exists, terminating pods that are unscheduled
 * or on an out-of-service node, and terminated pods above a threshold.
 * Source: Kubernetes pkg/controller/podgc/gc_controller.go.
 */
import { nodes } from '../lib/api/core/node.ts'
import { isPodScheduled, isPodTerminal, isPodTerminating } from '../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import { parseTime } from '../lib/api/meta/time.ts'
import type { Pod } from '../lib/api/persisted.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { compareTexts } from './framework/adoption.ts'
import type { Controller, ControllerContext } from './framework/controller.ts'
import { trackedGeneration, withDisruptionTarget } from './framework/disruption-target.ts'
import { ignoreNotFound, refusalOf, throwIfFailed } from './framework/errors.ts'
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
  /** Their node is gone: marked failed, then deleted. */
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
  const orphaned = pods.filter((pod) => isPodScheduled(pod) && isNodeGone(pod.spec?.nodeName ?? ''))
  const abandoned = pods.filter(
    (pod) => isPodTerminating(pod) && (!isPodScheduled(pod) || shutDownNodes.has(pod.spec?.nodeName ?? '')),
  )
  const ended = pods.filter((pod) => isPodTerminal(pod) && !isPodTerminating(pod) && !orphaned.includes(pod))
  const created = (pod: Pod) => parseTime(pod.metadata.creationTimestamp) ?? 0
  const oldestFirst = [...ended].sort(
    (a, b) => created(a) - created(b) || compareTexts(a.metadata.uid, b.metadata.uid),
  )
  return {
    orphaned,
    abandoned,
    terminated: oldestFirst.slice(0, Math.max(ended.length - observed.terminatedMax, 0)),
  }
}

export const podGcController: Controller = {
  name: 'pod-garbage-collector-controller',
  start: (context) => {
    const missingSinceMs = new Map<string, number>()
    context.informer(podResource)
    context.informer(nodes)
    context.every('pod-gc', periodMs, (signal) => collect(context, missingSinceMs, signal))
  },
}

async function collect(
  context: ControllerContext,
  missingSinceMs: Map<string, number>,
  signal: AbortSignal,
): Promise<void> {
  const pods = context.informer(podResource).list()
  const hasNode = (name: string) => context.informer(nodes).get(undefined, name) !== undefined
  const gone = await findGoneNodes(context, missingSinceMs, { pods, hasNode, signal })
  const shutDown = context
    .informer(nodes)
    .list()
    .filter((node) => isOutOfService(node) && !isNodeReady(node))
  const shutDownNodes = new Set(shutDown.map(({ metadata }) => metadata.name))
  const plan = planPodGc({ pods, shutDownNodes, isNodeGone: (name) => gone.has(name), terminatedMax })
  const cause = { reason: 'DeletionByPodGC', message: 'PodGC: node no longer exists' }
  const orphaned = new Set(plan.orphaned)
  let refusal: unknown
  for (const pod of [...orphaned, ...plan.abandoned, ...plan.terminated])
    refusal =
      (await refusalOf(failAndDelete(context, pod, orphaned.has(pod) ? cause : undefined, signal))) ?? refusal
  throwIfFailed(refusal)
}

/** Finds the pods' nodes that have been missing for the quarantine period, confirmed by a live read. */
async function findGoneNodes(
  context: ControllerContext,
  missingSinceMs: Map<string, number>,
  options: { pods: readonly Pod[]; hasNode: (name: string) => boolean; signal: AbortSignal },
): Promise<ReadonlySet<string>> {
  const nowMs = context.platform.clock.monotonicMs()
  const named = new Set(options.pods.filter(isPodScheduled).map(({ spec }) => spec?.nodeName ?? ''))
  for (const name of missingSinceMs.keys())
    if (!named.has(name) || options.hasNode(name)) missingSinceMs.delete(name)
  const gone = new Set<string>()
  for (const name of [...named].sort()) {
    if (options.hasNode(name)) continue
    const sinceMs = missingSinceMs.get(name) ?? nowMs
    missingSinceMs.set(name, sinceMs)
    if (nowMs - sinceMs < quarantineMs) continue
    const live = await ignoreNotFound(context.client.resource(nodes).get(name, { signal: options.signal }))
    sometimes('pod collector: a node is confirmed missing', !live)
    sometimes('pod collector: a live read finds a node that the cache lacks', live !== undefined)
    if (!live) gone.add(name)
  }
  return gone
}

/** Force-deletes a pod. A non-terminal one is first marked Failed, so that its owner counts the failure. */
async function failAndDelete(
  context: ControllerContext,
  pod: Pod,
  disruption: { readonly reason: string; readonly message: string } | undefined,
  signal: AbortSignal,
): Promise<void> {
  const { name, namespace, uid } = pod.metadata
  const resource = context.client.resource(podResource, namespace)
  if (!isPodTerminal(pod)) {
    const { status } = disruption
      ? withDisruptionTarget(context, pod, { status: 'True', ...disruption })
      : pod
    const failed: Pod = {
      ...pod,
      status: { ...status, phase: 'Failed', observedGeneration: trackedGeneration(context, pod) },
    }
    if (!(await ignoreNotFound(resource.updateStatus(failed, { signal })))) return
  }
  await ignoreNotFound(resource.delete(name, { gracePeriodSeconds: 0, preconditions: { uid }, signal }))
}

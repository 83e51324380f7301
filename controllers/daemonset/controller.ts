/** The DaemonSet controller; `plan.ts` has the logic. Source: Kubernetes pkg/controller/daemon. */
import { isConflict } from '../../lib/api/meta/status.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import { nodes as nodeResource } from '../../lib/api/core/node.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { isPodAvailable, isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type { DaemonSet, Pod } from '../../lib/api/persisted.ts'
import { keyOf } from '../../lib/client/index.ts'
import { addOwnerIndexes, adoptAndRelease } from '../framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { throwIfFailed } from '../framework/errors.ts'
import { createPods, deletePods, uncertainWaitMs, untilAvailableMs } from '../framework/pod-control.ts'
import {
  deleteRevisions,
  hashOfRevision,
  revisionHashLabel,
  surplusRevisions,
  syncHistory,
} from '../framework/revisions.ts'
import { isSameStatus } from '../framework/status.ts'
import { daemonPod, fitOf } from './node-fit.ts'
import { type DaemonSetPlan, planDaemonSet } from './plan.ts'

const failedBackoffBaseMs = 1000
const failedBackoffMaxMs = 900_000
const component = 'daemonset-controller'

/** The backoff for replacing failed pods, by node. */
type Failures = Map<string, { readonly count: number; readonly untilMs: number }>

const noFailures = (): Failures => new Map()

export const daemonSetController: ControllerDefinition = {
  name: component,
  start: (setup) => {
    addOwnerIndexes(setup.watch(podResource))
    addOwnerIndexes(setup.watch(controllerRevisions))
    setup.watch(nodeResource)
    setup.reconcileEach(daemonSets, { name: 'daemonset', reconcile })
  },
}

async function reconcile(context: ReconcileContext, set: DaemonSet): Promise<ReconcileResult | void> {
  const history = await syncHistory(context, daemonSets, set, emptyStatus)
  const selector = labelSelectorFrom(set.spec.selector)
  const adoption = { owner: set, ownerResource: daemonSets, resource: podResource, selector }
  const pods = history && (await adoptAndRelease(context, adoption))
  if (!history || !pods) return
  const hash = hashOfRevision(history.latest)
  const failures = context.memory(noFailures)
  const { clock } = context.platform
  const plan = planDaemonSet({
    set,
    // Wake only if a node's fit changes. Nodes report their status regularly, and each reconcile reads all
    // nodes.
    nodes: context
      .read(nodeResource)
      .only((node) => [node.metadata.uid, fitOf(set, node)])
      .list(),
    pods,
    hash,
    nowMs: context.nowMs(),
    mayReplaceFailed: (nodeName) => (failures.get(nodeName)?.untilMs ?? 0) <= clock.monotonicMs(),
  })
  const live = new Set(pods.map(({ metadata }) => metadata.labels?.[revisionHashLabel]))
  const older = history.known.filter((revision) => hashOfRevision(revision) !== hash)
  const surplus = surplusRevisions(set, older, (each) => live.has(each))
  const waitMs = uncertainWaitMs(context, set)
  try {
    if (waitMs === undefined) {
      await execute(context, set, hash, plan)
      await deleteRevisions(context, surplus)
    }
  } finally {
    // The status describes the pods that exist, so write it even if another write was refused.
    if (!isSameStatus(plan.status, set.status))
      await context.updateStatus(daemonSets, { ...set, status: plan.status })
  }
  const availableMs = untilAllAvailableMs(pods, set.spec.minReadySeconds ?? 0, context.nowMs())
  const delaysMs = [waitMs, availableMs, ...backoffsLeftMs(failures, clock.monotonicMs())].filter(isDefined)
  return { requeueAfterMs: delaysMs.length > 0 ? Math.min(...delaysMs) : undefined }
}

/**
 * When to requeue for `minReadySeconds`. This counts the pods instead of using the status. The status counts
 * nodes, so during a surge it hides a new pod that is ready but not yet available.
 */
export function untilAllAvailableMs(
  pods: readonly Pod[],
  minReadySeconds: number,
  nowMs: number,
): number | undefined {
  const ready = pods.filter(isPodReady)
  const available = ready.filter((pod) => isPodAvailable(pod, minReadySeconds, nowMs))
  return untilAvailableMs(minReadySeconds, { ready: ready.length, available: available.length })
}

const emptyStatus = {
  currentNumberScheduled: 0,
  desiredNumberScheduled: 0,
  numberMisscheduled: 0,
  numberReady: 0,
}

async function execute(
  context: ReconcileContext,
  set: DaemonSet,
  hash: string,
  plan: DaemonSetPlan,
): Promise<void> {
  const failures = context.memory(noFailures)
  const recorder = context.recorder(component)
  for (const { pod, nodeName } of plan.failed) {
    const message = `Found failed daemon pod ${set.metadata.namespace}/${pod.metadata.name} on node ${nodeName}, will try to kill it`
    recorder.event(set, 'Warning', 'FailedDaemonPod', message)
  }
  for (const pod of plan.delete.filter(({ status }) => status.phase === 'Succeeded')) {
    const message = `Found succeeded daemon pod ${keyOf(pod)} on node ${pod.spec.nodeName}, will try to delete it`
    recorder.event(set, 'Normal', 'SucceededDaemonPod', message)
  }
  const owner = { owner: set, component }
  const deleteError = await deletePods(context, owner, plan.delete)
  // Start no backoff after a conflict. The reconcile runs again at once, and a backoff would keep it from
  // deleting the pod.
  const needingBackoff = isConflict(deleteError) ? [] : plan.failed
  for (const { nodeName } of needingBackoff) {
    const count = (failures.get(nodeName)?.count ?? 0) + 1
    const delayMs = backoffMs({ baseMs: failedBackoffBaseMs, maxMs: failedBackoffMaxMs }, count - 1)
    failures.set(nodeName, { count, untilMs: context.platform.clock.monotonicMs() + delayMs })
  }
  const pods = plan.create.map((nodeName) => daemonPod(set, { nodeName, hash }))
  throwIfFailed((await createPods(context, owner, pods)) ?? deleteError)
}

/** The time left in each running backoff. This also drops the entries that expired long ago. */
function backoffsLeftMs(failures: Failures, nowMs: number): readonly number[] {
  for (const [node, { untilMs }] of failures) if (nowMs - untilMs > failedBackoffMaxMs) failures.delete(node)
  return [...failures.values()].map(({ untilMs }) => untilMs - nowMs).filter((leftMs) => leftMs > 0)
}

/** The DaemonSet controller; `plan.ts` has the logic. Source: Kubernetes pkg/controller/daemon. */
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import { nodes as nodeResource } from '../../lib/api/core/node.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { isPodAvailable, isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type { ControllerRevision, DaemonSet, Node, Pod } from '../../lib/api/persisted.ts'
import { keyOf, splitKey } from '../../lib/client/index.ts'
import { addOwnerIndexes, adoptAndRelease, candidatesFor } from '../framework/adoption.ts'
import type { Controller, ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { refusalOf, throwIfFailed } from '../framework/errors.ts'
import { Expectations } from '../framework/expectations.ts'
import { handleOwned } from '../framework/owned.ts'
import { createPods, deletePods, untilAvailableMs } from '../framework/pod-control.ts'
import {
  cleanHistory,
  hashOfRevision,
  ownedRevisions,
  planHistory,
  revisionHashLabel,
  syncHistory,
  requeueOnRevisionChange,
} from '../framework/revisions.ts'
import { isSameStatus } from '../framework/status.ts'
import { daemonPod, fitOf } from './node-fit.ts'
import { type DaemonSetPlan, planDaemonSet } from './plan.ts'

const failedBackoffBaseMs = 1000
const failedBackoffMaxMs = 900_000

interface DaemonState {
  readonly context: ControllerContext
  readonly expectations: Expectations
  /** The backoff for replacing failed pods, by DaemonSet and node. */
  readonly failures: Map<string, { readonly count: number; readonly untilMs: number }>
}

export const daemonSetController: Controller = {
  name: 'daemonset-controller',
  start: (context) => {
    const sets = context.informer(daemonSets)
    const pods = context.informer(podResource)
    addOwnerIndexes(pods)
    addOwnerIndexes(context.informer(controllerRevisions))
    const state = { context, expectations: new Expectations(context.platform.clock), failures: new Map() }
    const queue = context.reconciler('daemonset', {
      reconcile: (key, signal) => reconcile(state, key, signal),
    })
    sets.onChange({
      add: (set) => queue.add(keyOf(set)),
      update: (_, set) => queue.add(keyOf(set)),
    })
    const enqueueAll = () => sets.list().forEach((set) => queue.add(keyOf(set)))
    context.informer(nodeResource).onChange({
      add: enqueueAll,
      update: (previous, next) => {
        for (const set of sets.list()) if (isFitChanged(set, previous, next)) queue.add(keyOf(set))
      },
      delete: enqueueAll,
    })
    requeueOnRevisionChange(context, 'DaemonSet', queue)
    handleOwned({
      owners: sets,
      kind: 'DaemonSet',
      selectorOf: ({ spec }) => labelSelectorFrom(spec?.selector),
      owned: pods,
      queue,
      expectations: state.expectations,
    })
  },
}

function isFitChanged(set: DaemonSet, previous: Node, next: Node): boolean {
  return !deepEqual(fitOf(set, previous), fitOf(set, next))
}

async function reconcile(
  state: DaemonState,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { context, expectations, failures } = state
  const { namespace, name } = splitKey(key)
  const set = context.informer(daemonSets).get(namespace, name)
  if (!set) return undefined
  const mayAct = expectations.isSatisfied(set.metadata.uid)
  const revisions = await ownedRevisions(context, daemonSets, set)
  const hash = await currentHash(context, set, revisions, signal)
  if (hash === undefined) return undefined
  const pods = await adoptAndRelease({
    client: context.client,
    owner: set,
    ownerResource: daemonSets,
    resource: podResource,
    selector: labelSelectorFrom(set.spec?.selector),
    candidates: candidatesFor(context.informer(podResource), set),
    signal,
  })
  const plan = planDaemonSet({
    set,
    nodes: context.informer(nodeResource).list(),
    pods,
    hash,
    nowMs: context.nowMs(),
    mayReplaceFailed: (nodeName) =>
      (failures.get(`${key} ${nodeName}`)?.untilMs ?? 0) <= context.platform.clock.monotonicMs(),
  })
  const resource = context.client.resource(daemonSets, namespace)
  const refusal = isSameStatus(plan.status, set.status)
    ? undefined
    : await refusalOf(resource.updateStatus({ ...set, status: plan.status }, { signal }))
  if (mayAct) await execute(state, { key, set, hash, plan, signal })
  const live = new Set([hash, ...pods.map(({ metadata }) => metadata.labels?.[revisionHashLabel])])
  await cleanHistory(context.client, {
    revisions: revisions.filter((revision) => hashOfRevision(revision) !== hash),
    limit: set.spec?.revisionHistoryLimit ?? 10,
    isLive: (each) => live.has(each),
    signal,
  })
  throwIfFailed(refusal)
  const requeueAfterMs = nextSyncMs(state, key) ?? expectations.retryAfterMs(set.metadata.uid)
  const waitMs = untilAllAvailableMs(pods, set.spec?.minReadySeconds ?? 0, context.nowMs())
  return {
    requeueAfterMs: waitMs === undefined ? requeueAfterMs : Math.min(waitMs, requeueAfterMs ?? waitMs),
  }
}

/** The status counts nodes, so during a surge it hides a new pod that is ready but not yet available. */
export function untilAllAvailableMs(
  pods: readonly Pod[],
  minReadySeconds: number,
  nowMs: number,
): number | undefined {
  const ready = pods.filter(isPodReady)
  const available = ready.filter((pod) => isPodAvailable(pod, minReadySeconds, nowMs))
  return untilAvailableMs(minReadySeconds, { ready: ready.length, available: available.length })
}

/** Ensures the current revision and returns its hash; undefined if `collisionCount` had to be incremented. */
async function currentHash(
  context: ControllerContext,
  set: DaemonSet,
  revisions: readonly ControllerRevision[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const { namespace } = set.metadata
  const { collisionCount } = set.status ?? {}
  const plan = planHistory({
    owner: set,
    resource: daemonSets,
    template: set.spec?.template,
    collisionCount,
    revisions,
    features: context.features,
  })
  const revision = await syncHistory(context.client, plan, signal)
  if (!revision) {
    const status = { ...emptyStatus, ...set.status, collisionCount: (collisionCount ?? 0) + 1 }
    await context.client.resource(daemonSets, namespace).updateStatus({ ...set, status }, { signal })
    return undefined
  }
  return hashOfRevision(revision)
}

const emptyStatus = {
  currentNumberScheduled: 0,
  desiredNumberScheduled: 0,
  numberMisscheduled: 0,
  numberReady: 0,
}

async function execute(
  state: DaemonState,
  work: { key: string; set: DaemonSet; hash: string; plan: DaemonSetPlan; signal: AbortSignal },
): Promise<void> {
  const { context, expectations, failures } = state
  const { key, set, hash, plan, signal } = work
  const recorder = context.recorder('daemonset-controller')
  for (const { pod, nodeName } of plan.failed) {
    const count = (failures.get(`${key} ${nodeName}`)?.count ?? 0) + 1
    const delayMs = backoffMs({ baseMs: failedBackoffBaseMs, maxMs: failedBackoffMaxMs }, count - 1)
    failures.set(`${key} ${nodeName}`, { count, untilMs: context.platform.clock.monotonicMs() + delayMs })
    const message = `Found failed daemon pod ${set.metadata.namespace}/${pod.metadata.name} on node ${nodeName}, will try to kill it`
    recorder.event(set, 'Warning', 'FailedDaemonPod', message)
  }
  for (const pod of plan.delete.filter(({ status }) => status?.phase === 'Succeeded')) {
    const message = `Found succeeded daemon pod ${keyOf(pod)} on node ${pod.spec?.nodeName}, will try to delete it`
    recorder.event(set, 'Normal', 'SucceededDaemonPod', message)
  }
  const control = { client: context.client, recorder, expectations, random: context.platform.random }
  const deleteError = await deletePods(control, { owner: set, pods: plan.delete, signal })
  const pods = plan.create.map((nodeName) => daemonPod(set, { nodeName, hash }))
  throwIfFailed((await createPods(control, { owner: set, pods, signal })) ?? deleteError)
}

/** When the DaemonSet's earliest backoff expires. Also drops old entries. */
function nextSyncMs({ context, failures }: DaemonState, key: string): number | undefined {
  const nowMs = context.platform.clock.monotonicMs()
  for (const [each, { untilMs }] of failures) if (nowMs - untilMs > failedBackoffMaxMs) failures.delete(each)
  const waits = [...failures]
    .filter(([each, { untilMs }]) => each.startsWith(`${key} `) && untilMs > nowMs)
    .map(([, { untilMs }]) => untilMs - nowMs)
  return waits.length > 0 ? Math.min(...waits) : undefined
}

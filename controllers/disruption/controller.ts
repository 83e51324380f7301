/** Maintains the status of PodDisruptionBudgets. Source: Kubernetes pkg/controller/disruption. */
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { labelSelectorFrom, matchesLabels } from '../../lib/api/meta/selector.ts'
import { podDisruptionBudgets } from '../../lib/api/policy/pod-disruption-budget.ts'
import type { Pod, PodDisruptionBudget } from '../../lib/api/persisted.ts'
import { type ApiObject, keyOf, splitKey } from '../../lib/client/index.ts'
import type { Controller, ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { ownerScale, workloadInformers } from './owner-scale.ts'
import { needsScale, type OwnerScale, planBudget } from './plan.ts'
import { resetStaleTargets } from './stale-targets.ts'

/** No event signals that an owner's scale has become readable, so it is polled. */
const unknownScaleRetryMs = 10_000

export const disruptionController: Controller = {
  name: 'disruption-controller',
  start: (context) => {
    const budgets = context.informer(podDisruptionBudgets)
    const queue = context.reconciler('disruption', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    budgets.onChange({
      add: (budget) => queue.add(keyOf(budget)),
      update: (_, budget) => queue.add(keyOf(budget)),
    })
    const enqueue = (...versions: readonly Pod[]) => {
      for (const budget of budgets.list(versions[0]?.metadata.namespace))
        if (versions.some((pod) => selects(budget, pod))) queue.add(keyOf(budget))
    }
    context.informer(podResource).onChange({ add: enqueue, update: enqueue, delete: enqueue })
    const enqueueNamespace = ({ metadata }: ApiObject): void => {
      for (const budget of budgets.list(metadata.namespace)) queue.add(keyOf(budget))
    }
    for (const workloads of workloadInformers(context).values()) {
      workloads.onChange({
        update: (previous, next) => {
          if (previous.spec?.replicas !== next.spec?.replicas) enqueueNamespace(next)
        },
        delete: enqueueNamespace,
      })
    }
    resetStaleTargets(context)
  },
}

function selects({ spec }: PodDisruptionBudget, pod: Pod): boolean {
  return matchesLabels(labelSelectorFrom(spec?.selector), pod.metadata.labels)
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const budget = context.informer(podDisruptionBudgets).get(namespace, name)
  if (!budget) return undefined
  const pods = context
    .informer(podResource)
    .list(namespace)
    .filter((pod) => selects(budget, pod))
  const recorder = context.recorder('controllermanager')
  if (pods.length === 0) recorder.event(budget, 'Normal', 'NoPods', 'No matching pods found')
  const scales = await scalesFor(context, budget, pods)
  const scaleOf = (pod: Pod) => scales.get(controllerOf(pod)?.uid ?? '')
  const plan = planBudget({ budget, pods, scaleOf, nowMs: context.nowMs() })
  if (plan.warning) recorder.event(budget, 'Warning', plan.warning.reason, plan.warning.message)
  for (const podName of plan.notDeleted) {
    const message = `Pod was expected by PDB ${key} to be deleted but it wasn't`
    const pod = context.informer(podResource).get(namespace, podName)
    if (pod) recorder.event(pod, 'Warning', 'NotDeleted', message)
  }
  if (!deepEqual(plan.status, budget.status)) {
    const resource = context.client.resource(podDisruptionBudgets, namespace)
    await ignoreNotFound(resource.updateStatus({ ...budget, status: plan.status }, { signal }))
  }
  return {
    requeueAfterMs: [...scales.values()].includes(undefined) ? unknownScaleRetryMs : plan.requeueAfterMs,
  }
}

/** The scale of each of the pods' controllers, by uid. Not needed for an integer `minAvailable`. */
async function scalesFor(
  context: ControllerContext,
  budget: PodDisruptionBudget,
  pods: readonly Pod[],
): Promise<ReadonlyMap<string, OwnerScale | undefined>> {
  const scales = new Map<string, OwnerScale | undefined>()
  if (!needsScale(budget)) return scales
  for (const owner of pods.flatMap((pod) => controllerOf(pod) ?? []))
    if (!scales.has(owner.uid))
      scales.set(owner.uid, await ownerScale(context, owner, budget.metadata.namespace))
  return scales
}

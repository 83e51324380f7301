/** Maintains the status of PodDisruptionBudgets. Source: Kubernetes pkg/controller/disruption. */
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { labelSelectorFrom, matchesLabels } from '../../lib/api/meta/selector.ts'
import { podDisruptionBudgets } from '../../lib/api/policy/pod-disruption-budget.ts'
import type { Pod, PodDisruptionBudget } from '../../lib/api/persisted.ts'
import { keyOf } from '../../lib/client/index.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { ownerScale, watchWorkloads } from './owner-scale.ts'
import { needsScale, type OwnerScale, planBudget } from './plan.ts'
import { resetStaleTargets } from './stale-targets.ts'

/** No event signals that an owner's scale has become readable, so it is polled. */
const unknownScaleRetryMs = 10_000

export const disruptionController: ControllerDefinition = {
  name: 'disruption-controller',
  start: (setup) => {
    watchWorkloads(setup)
    setup.reconcileEach(podDisruptionBudgets, { name: 'disruption', reconcile })
    resetStaleTargets(setup)
  },
}

async function reconcile(
  context: ReconcileContext,
  budget: PodDisruptionBudget,
): Promise<ReconcileResult | void> {
  const { namespace } = budget.metadata
  const selector = labelSelectorFrom(budget.spec.selector)
  const pods = context
    .read(podResource)
    .list(namespace, ({ metadata }) => matchesLabels(selector, metadata.labels))
  const scales = await scalesFor(context, budget, pods)
  const scaleOf = (pod: Pod) => scales.get(controllerOf(pod)?.uid ?? '')
  const plan = planBudget({ budget, pods, scaleOf, nowMs: context.nowMs() })

  const recorder = context.recorder('controllermanager')
  if (pods.length === 0) recorder.event(budget, 'Normal', 'NoPods', 'No matching pods found')
  if (plan.warning) recorder.event(budget, 'Warning', plan.warning.reason, plan.warning.message)
  for (const pod of pods.filter(({ metadata }) => plan.notDeleted.includes(metadata.name)))
    recorder.event(
      pod,
      'Warning',
      'NotDeleted',
      `Pod was expected by PDB ${keyOf(budget)} to be deleted but it wasn't`,
    )
  if (!deepEqual(plan.status, budget.status))
    await context.updateStatus(podDisruptionBudgets, { ...budget, status: plan.status })
  return {
    requeueAfterMs: [...scales.values()].includes(undefined) ? unknownScaleRetryMs : plan.requeueAfterMs,
  }
}

/** The scale of each of the pods' controllers, by uid. Not needed for an integer `minAvailable`. */
async function scalesFor(
  context: ReconcileContext,
  budget: PodDisruptionBudget,
  pods: readonly Pod[],
): Promise<ReadonlyMap<string, OwnerScale | undefined>> {
  const scales = new Map<string, OwnerScale | undefined>()
  if (!needsScale(budget)) return scales
  for (const owner of pods.map((pod) => controllerOf(pod)).filter(isDefined))
    if (!scales.has(owner.uid))
      scales.set(owner.uid, await ownerScale(context, owner, budget.metadata.namespace))
  return scales
}

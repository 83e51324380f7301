/**
 * Selects preemption victims. Pure.
 *
 * On each candidate node, remove every lower-priority pod. If the preemptor then fits, add back as many as
 * possible: first those whose disruption budget would be violated, then by priority. Rank the nodes by
 *
 *   fewest budget violations → lowest maximum victim priority → lowest priority sum → fewest victims →
 *   latest start time of the highest-priority victims
 *
 * Source: `pkg/scheduler/framework/preemption`, `…/plugins/defaultpreemption`.
 */
import { labelSelectorFrom, matchesLabels } from '../lib/api/meta/selector.ts'
import type { PodDisruptionBudget } from '../lib/api/persisted.ts'
import { parseTime } from '../lib/platform/clock.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { type NodeInfo, withoutPod, withPod } from './cache/node-info.ts'
import type { PodInfo } from './cache/pod-info.ts'
import type { CycleState } from './framework/cycle-state.ts'
import type { FilterRunner } from './framework/framework.ts'
import { type SchedulingRejection, unresolvable, unschedulable } from './framework/rejection.ts'

/** A node and its victims, highest priority first. */
export interface PreemptionCandidate {
  readonly nodeName: string
  readonly victims: readonly PodInfo[]
  readonly budgetViolations: number
}

export interface PreemptionTrial {
  readonly filters: FilterRunner
  /** The state after preFilter. Not modified. */
  readonly state: CycleState
  readonly pod: PodInfo
  readonly budgets: readonly PodDisruptionBudget[]
}

const plugin = 'DefaultPreemption'

/** A minimal set of victims on one node, or the reason why there is none. */
export function selectVictims(
  trial: PreemptionTrial,
  node: NodeInfo,
): PreemptionCandidate | SchedulingRejection {
  const { filters, pod } = trial
  const lowerPriority = node.pods.filter((other) => other.priority < pod.priority)
  if (lowerPriority.length === 0) return unresolvable(plugin, 'No preemption victims found for incoming pod')
  const state = trial.state.clone()
  let emptied = node
  for (const other of lowerPriority) {
    emptied = withoutPod(emptied, other.uid)
    filters.adjust(state, pod, { kind: 'removed', other, node: emptied })
  }
  const rejection = filters.filterWithNominated(state, pod, emptied)
  if (rejection) return rejection

  const { violating, others } = splitByBudget([...lowerPriority].sort(byImportance), trial.budgets)
  const victims: PodInfo[] = []
  let budgetViolations = 0
  let current = emptied
  const isReprieved = (other: PodInfo): boolean => {
    const with_ = withPod(current, other)
    filters.adjust(state, pod, { kind: 'added', other, node: with_ })
    if (filters.filterWithNominated(state, pod, with_) === undefined) {
      current = with_
      return true
    }
    filters.adjust(state, pod, { kind: 'removed', other, node: current })
    victims.push(other)
    return false
  }
  for (const other of violating) if (!isReprieved(other)) budgetViolations += 1
  for (const other of others) isReprieved(other)
  sometimes('scheduler: preemption finds victims', victims.length > 0)
  if (victims.length === 0) return unschedulable(plugin, 'No preemption victims found for incoming pod')
  return { nodeName: node.name, victims: victims.sort(byImportance), budgetViolations }
}

/** The best of several candidates; undefined when there are none. */
export function pickCandidate(candidates: readonly PreemptionCandidate[]): PreemptionCandidate | undefined {
  const offset = 2 ** 31
  const criteria: readonly ((candidate: PreemptionCandidate) => number)[] = [
    ({ budgetViolations }) => budgetViolations,
    ({ victims }) => victims[0]?.priority ?? 0,
    // The offset makes every priority positive. Otherwise many victims with negative priorities would have a
    // lower sum than a few.
    ({ victims }) => victims.reduce((sum, { priority }) => sum + priority + offset, 0),
    ({ victims }) => victims.length,
    (candidate) => -earliestStartOfHighest(candidate),
  ]
  let best = candidates
  for (const criterion of criteria) {
    if (best.length <= 1) break
    const least = Math.min(...best.map(criterion))
    best = best.filter((candidate) => criterion(candidate) === least)
  }
  return best[0]
}

/** Orders by descending priority, then by start time. */
export function byImportance(a: PodInfo, b: PodInfo): number {
  if (a.priority !== b.priority) return b.priority - a.priority
  const byStart = startMs(a) - startMs(b)
  if (byStart !== 0) return byStart
  return a.key < b.key ? -1 : 1
}

function earliestStartOfHighest({ victims }: PreemptionCandidate): number {
  const highest = victims[0]?.priority
  return Math.min(...victims.filter(({ priority }) => priority === highest).map(startMs))
}

/** A pod that has not started is younger than any that has. */
function startMs({ pod }: PodInfo): number {
  return parseTime(pod.status.startTime ?? '') ?? Number.MAX_SAFE_INTEGER
}

/** Budgets are used up in the order of the pods, so the order decides which pods violate one. */
function splitByBudget(
  pods: readonly PodInfo[],
  budgets: readonly PodDisruptionBudget[],
): { readonly violating: readonly PodInfo[]; readonly others: readonly PodInfo[] } {
  const left = budgets.map((budget) => budget.status.disruptionsAllowed ?? 0)
  const selectors = budgets.map((budget) => labelSelectorFrom(budget.spec.selector))
  const violating: PodInfo[] = []
  const others: PodInfo[] = []
  for (const pod of pods) {
    let isViolating = false
    budgets.forEach((budget, index) => {
      const selector = selectors[index]
      if (budget.metadata.namespace !== pod.namespace || selector === undefined) return
      if (Object.keys(pod.labels).length === 0 || !matchesLabels(selector, pod.labels)) return
      // The budget already accounts for this pod.
      if (budget.status.disruptedPods?.[pod.name] !== undefined) return
      left[index] = (left[index] ?? 0) - 1
      if ((left[index] ?? 0) < 0) isViolating = true
    })
    if (isViolating) violating.push(pod)
    else others.push(pod)
  }
  return { violating, others }
}

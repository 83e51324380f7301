/**
 * Computes the next actions for a StatefulSet. Pure.
 *
 *   scale up     0 ─► 1 ─► 2 ─► …   each pod after all lower ordinals are Running and Ready
 *   scale down   … ◄─ 4 ◄─ 5        one at a time from the highest, while the others are healthy
 *   update       one at a time, from the highest ordinal down to the partition
 *
 * `podManagementPolicy: Parallel` removes the waiting. There is still at most one pod per ordinal, because a
 * name cannot be reused until its pod is deleted.
 * Source: Kubernetes pkg/controller/statefulset/stateful_set_control.go.
 */
import {
  isPodActive,
  isPodAvailable,
  isPodReady,
  isPodTerminal,
  isPodTerminating,
} from '../../lib/api/core/pod-conditions.ts'
import { resolveIntOrPercent } from '../../lib/api/meta/int-or-string.ts'
import type { Pod, StatefulSet } from '../../lib/api/persisted.ts'
import type { StatefulSetStatus } from '../../lib/api/types.ts'
import { revisionHashLabel } from '../framework/revisions.ts'
import { firstOrdinal, ordinalOf, type TemplateRevision, wantedReplicas } from './identity.ts'

export interface ObservedStatefulSet {
  readonly set: StatefulSet
  /** The pods that the StatefulSet controls. */
  readonly pods: readonly Pod[]
  /** `currentRevision` and `updateRevision`. They are equal unless a rollout is in progress. */
  readonly current: TemplateRevision
  readonly update: TemplateRevision
  readonly nowMs: number
}

export interface StatefulSetPlan {
  /** The pods to create. */
  readonly create: readonly { readonly ordinal: number; readonly revision: TemplateRevision }[]
  readonly delete: readonly Pod[]
  /** The existing pods that the plan has reached. Their missing labels and claims are restored. */
  readonly repair: readonly Pod[]
  readonly status: StatefulSetStatus
}

interface View {
  readonly observed: ObservedStatefulSet
  readonly wanted: readonly number[]
  readonly byOrdinal: ReadonlyMap<number, Pod>
  /** Pods outside the desired ordinal range, highest first. */
  readonly condemned: readonly Pod[]
  readonly isOrdered: boolean
}

type Step = Pick<StatefulSetPlan, 'create' | 'delete'>

export function planStatefulSet(observed: ObservedStatefulSet): StatefulSetPlan {
  const view = viewOf(observed)
  const status = statusOf(view)
  if (observed.set.metadata.deletionTimestamp !== undefined) return { ...nothing, repair: [], status }
  return { ...planStep(view), repair: planRepair(view), status }
}

function planStep(view: View): Step {
  const replicas = planReplicas(view)
  if (replicas.mustWait) return replicas.step
  const condemned = planCondemned(view)
  const joined = join(replicas.step, condemned.step)
  if (condemned.mustWait || view.observed.set.spec.updateStrategy.type === 'OnDelete') return joined
  return join(joined, planUpdate(view))
}

function planRepair({ observed, wanted, byOrdinal, isOrdered }: View): readonly Pod[] {
  const pods: Pod[] = []
  for (const ordinal of wanted) {
    const pod = byOrdinal.get(ordinal)
    const isBlocking = isOrdered && !(pod && isHealthy(observed, pod))
    if (pod && isPodActive(pod) && (!isBlocking || pod.status.phase === 'Pending')) pods.push(pod)
    if (isBlocking) break
  }
  return pods
}

function join(a: Step, b: Step): Step {
  return { create: [...a.create, ...b.create], delete: [...new Set([...a.delete, ...b.delete])] }
}

const nothing: Step = { create: [], delete: [] }

function viewOf(observed: ObservedStatefulSet): View {
  const { set, pods } = observed
  const first = firstOrdinal(set)
  const wanted = Array.from({ length: wantedReplicas(set) }, (_, index) => first + index)
  const byOrdinal = new Map<number, Pod>()
  for (const pod of pods) {
    const ordinal = ordinalOf(set, pod)
    if (ordinal !== undefined) byOrdinal.set(ordinal, pod)
  }
  const isWanted = new Set(wanted)
  const condemned = [...byOrdinal]
    .filter(([ordinal]) => !isWanted.has(ordinal))
    .sort(([a], [b]) => b - a)
    .map(([, pod]) => pod)
  return { observed, wanted, byOrdinal, condemned, isOrdered: set.spec.podManagementPolicy !== 'Parallel' }
}

function isHealthy({ set, nowMs }: ObservedStatefulSet, pod: Pod): boolean {
  if (isPodTerminating(pod) || pod.status.phase !== 'Running') return false
  return isPodReady(pod) && isPodAvailable(pod, set.spec.minReadySeconds ?? 0, nowMs)
}

/** Walks the desired ordinals. With OrderedReady, it stops at the first unhealthy pod. */
function planReplicas(view: View): { readonly step: Step; readonly mustWait: boolean } {
  const { observed, wanted, byOrdinal, isOrdered } = view
  let step = nothing
  for (const ordinal of wanted) {
    const pod = byOrdinal.get(ordinal)
    const isBlocking = !pod || !isHealthy(observed, pod)
    if (!pod)
      step = join(step, { create: [{ ordinal, revision: revisionFor(observed, ordinal) }], delete: [] })
    else if (isPodTerminal(pod) && !isPodTerminating(pod)) step = join(step, { create: [], delete: [pod] })
    if (isBlocking && isOrdered) return { step, mustWait: true }
  }
  return { step, mustWait: false }
}

/**
 * A pod gets the current revision if its ordinal is below the partition or, without a partition, below
 * `status.currentReplicas`. Otherwise it gets the update revision.
 */
function revisionFor({ set, current, update }: ObservedStatefulSet, ordinal: number): TemplateRevision {
  const { updateStrategy } = set.spec
  if (updateStrategy.type === 'OnDelete' || current.name === update.name) return update
  const index = ordinal - firstOrdinal(set)
  const untouched = updateStrategy.rollingUpdate?.partition ?? set.status.currentReplicas ?? 0
  return index < untouched ? current : update
}

/**
 * Scales down from the highest ordinal. OrderedReady waits while a pod is terminating or another is
 * unhealthy.
 */
function planCondemned({ observed, condemned, isOrdered }: View): {
  readonly step: Step
  readonly mustWait: boolean
} {
  const notTerminating = condemned.filter((pod) => !isPodTerminating(pod))
  if (!isOrdered) return { step: { create: [], delete: notTerminating }, mustWait: false }
  const [highest] = condemned
  if (!highest) return { step: nothing, mustWait: false }
  if (isPodTerminating(highest)) return { step: nothing, mustWait: true }
  // All desired pods are healthy here. A condemned pod may be deleted if it is healthy, or the lowest
  // unhealthy one.
  const unhealthy = condemned.filter((pod) => !isHealthy(observed, pod))
  const isHeldUp = unhealthy.length > 0 && unhealthy.at(-1) !== highest && !isHealthy(observed, highest)
  return { step: isHeldUp ? nothing : { create: [], delete: [highest] }, mustWait: true }
}

/** Deletes the highest outdated pods up to maxUnavailable, which also counts unhealthy pods. */
function planUpdate({ observed, wanted, byOrdinal }: View): Step {
  const { set, update } = observed
  const { partition = 0, maxUnavailable = 1 } = set.spec.updateStrategy.rollingUpdate ?? {}
  let budget = Math.max(resolveIntOrPercent(maxUnavailable, wanted.length, true), 1)
  const outdated: Pod[] = []
  const first = firstOrdinal(set)
  for (const ordinal of [...wanted].reverse()) {
    const pod = byOrdinal.get(ordinal)
    if (budget <= 0) break
    if (!pod) {
      budget -= 1
      continue
    }
    const isOutdated = pod.metadata.labels?.[revisionHashLabel] !== update.name
    if (isOutdated && ordinal - first >= partition && !isPodTerminating(pod)) {
      outdated.push(pod)
      budget -= 1
    } else if (!isHealthy(observed, pod)) {
      budget -= 1
    }
  }
  return { create: [], delete: outdated }
}

function statusOf({ observed, byOrdinal }: View): StatefulSetStatus {
  const { set, current, update } = observed
  const pods = [...byOrdinal.values()]
  const count = (test: (pod: Pod) => boolean) => pods.filter(test).length
  const ofRevision = ({ name }: TemplateRevision) =>
    count((pod) => !isPodTerminating(pod) && pod.metadata.labels?.[revisionHashLabel] === name)
  const replicas = pods.length
  const updatedReplicas = ofRevision(update)
  const readyReplicas = count((pod) => isPodReady(pod) && pod.status.phase === 'Running')
  const availableReplicas = count(
    (pod) =>
      pod.status.phase === 'Running' && isPodAvailable(pod, set.spec.minReadySeconds ?? 0, observed.nowMs),
  )
  const isOnDelete = set.spec.updateStrategy.type === 'OnDelete'
  const isRolledOut =
    !isOnDelete &&
    updatedReplicas === replicas &&
    readyReplicas === replicas &&
    replicas === wantedReplicas(set)
  return {
    collisionCount: 0,
    ...set.status,
    observedGeneration: set.metadata.generation,
    replicas,
    readyReplicas,
    availableReplicas,
    updatedReplicas,
    currentReplicas: isRolledOut ? updatedReplicas : ofRevision(current),
    currentRevision: isRolledOut ? update.name : current.name,
    updateRevision: update.name,
  }
}

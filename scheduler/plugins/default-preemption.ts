/**
 * Deletes lower-priority pods to make room for an unschedulable pod, and nominates the node for it.
 * Victims are selected synchronously (`preemption.ts`) and deleted in the background. The pod is gated until
 * then, so that it does not preempt twice.
 *
 * Source: KEP-4832 (asynchronous preemption).
 */
import { isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { formatTime, sleep } from '../../lib/platform/clock.ts'
import type { NodeInfo } from '../cache/node-info.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import { schedulerNameOf } from '../configuration/settings.ts'
import type { CycleState } from '../framework/cycle-state.ts'
import { type Diagnosis, formatDiagnosis } from '../framework/diagnosis.ts'
import type { Plugin, PostFilterResult } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { type SchedulingRejection, unresolvable } from '../framework/rejection.ts'
import { type PreemptionCandidate, pickCandidate, selectVictims } from '../preemption.ts'

const name = 'DefaultPreemption'
const disruptionReason = 'PreemptionByScheduler'
/** The pause after a victim could not be deleted, because activating a pod skips its backoff. */
const retryMs = 1000

/**
 * A preempting pod and its victims. The pod is gated until the informer shows each victim as terminating or
 * deleted.
 */
interface Preemption {
  readonly pod: PodInfo
  readonly victims: readonly PodInfo[]
  isEvicting: boolean
}

export function defaultPreemption(handle: Handle): Plugin {
  const preemptions = new Map<string, Preemption>()
  const isUnseen = (victim: PodInfo): boolean => {
    const latest = handle.podNow(victim)
    if (latest === undefined || !handle.isOnNode(victim)) return false
    // If a victim was already terminating, wait until the informer shows its DisruptionTarget condition.
    // Otherwise the victim would be chosen again at once.
    const isUnchanged = latest.metadata.resourceVersion === victim.pod.metadata.resourceVersion
    return latest.metadata.deletionTimestamp === undefined || (isUnchanged && !isPreempted(victim))
  }
  const isInFlight = ({ isEvicting, victims }: Preemption) => isEvicting || victims.some(isUnseen)
  const start = (pod: PodInfo, candidate: PreemptionCandidate, decision: AbortController) => {
    for (const [uid, { pod: other }] of preemptions) if (!handle.podNow(other)) preemptions.delete(uid)
    const preemption: Preemption = { pod, victims: candidate.victims, isEvicting: true }
    preemptions.set(pod.uid, preemption)
    handle.tasks.run(`preempt for ${pod.key}`, async (signal) => {
      const abort = (): void => decision.abort(signal.reason)
      signal.addEventListener('abort', abort)
      const isDone = await evict(handle, { candidate, pod }, decision.signal)
      signal.removeEventListener('abort', abort)
      if (!isDone) await sleep(handle.clock, retryMs, signal)
      preemption.isEvicting = false
      if (!isDone) preemptions.delete(pod.uid)
      handle.activate(pod.uid)
    })
  }
  return {
    name,
    hints: [{ resource: 'assignedPod', actions: ['delete'] }],
    preEnqueue({ uid }) {
      const preemption = preemptions.get(uid)
      if (preemption === undefined) return undefined
      if (isInFlight(preemption)) {
        return unresolvable(name, 'waiting for the preemption for this pod to be finished')
      }
      preemptions.delete(uid)
      return undefined
    },
    async postFilter(state, pod, diagnosis, signal) {
      const obstacle = whyNotEligible(handle, pod, diagnosis)
      if (obstacle !== undefined) return { nominatedNodeName: undefined, message: `preemption: ${obstacle}` }
      const found = findCandidates(handle, { state, pod, diagnosis })
      const decision = found.candidates.length > 0 ? state.confirm() : undefined
      if (state.wantsConfirmation) return { nominatedNodeName: undefined, message: '' }
      const best = pickCandidate(
        await handle.extenders.preempt(
          { pod, candidates: found.candidates, snapshot: handle.snapshot() },
          signal,
        ),
      )
      signal.throwIfAborted()
      if (best === undefined || decision === undefined) return nothingFound(handle, found.rejections)
      // Do not preempt for a pod that was deleted or bound during the extender calls.
      const latest = handle.podNow(pod)
      if (latest && !latest.spec.nodeName && !latest.metadata.deletionTimestamp) start(pod, best, decision)
      return { nominatedNodeName: best.nodeName, message: '' }
    },
  }
}

/** A pod whose victims are still terminating waits for them instead of preempting again. */
function whyNotEligible(handle: Handle, pod: PodInfo, diagnosis: Diagnosis): string | undefined {
  if (pod.pod.spec.preemptionPolicy === 'Never') return 'not eligible due to preemptionPolicy=Never.'
  const nominated = handle.nominator.nodeOf(pod.uid)
  if (nominated === undefined) return undefined
  if (diagnosis.rejections.get(nominated)?.code === 'unresolvable') return undefined
  const isTerminating = (other: PodInfo) => other.priority < pod.priority && isPreempted(other)
  if (!handle.snapshot().get(nominated)?.pods.some(isTerminating)) return undefined
  return 'not eligible due to a terminating pod on the nominated node.'
}

function isPreempted({ pod }: PodInfo): boolean {
  return (
    pod.metadata.deletionTimestamp !== undefined &&
    (pod.status.conditions ?? []).some(
      ({ type, reason }) => type === 'DisruptionTarget' && reason === disruptionReason,
    )
  )
}

function findCandidates(
  handle: Handle,
  cycle: { readonly state: CycleState; readonly pod: PodInfo; readonly diagnosis: Diagnosis },
): {
  readonly candidates: readonly PreemptionCandidate[]
  readonly rejections: ReadonlyMap<string, SchedulingRejection>
} {
  const { state, pod, diagnosis } = cycle
  const { nodes } = handle.snapshot()
  const couldHelp = ({ name: nodeName }: NodeInfo) =>
    (diagnosis.rejections.get(nodeName) ?? diagnosis.absentRejection)?.code === 'unschedulable'
  const potential = nodes.filter(couldHelp)
  const { minCandidateNodesPercentage: percent, minCandidateNodesAbsolute: least } =
    handle.args.DefaultPreemption
  const wanted = Math.max(Math.floor((potential.length * percent) / 100), least, 1)
  const budgets = handle.listers.disruptionBudgets()
  const trial = { filters: handle.filters, state, pod, budgets }
  const candidates: PreemptionCandidate[] = []
  const rejections = new Map<string, SchedulingRejection>()
  const offset = potential.length > 0 ? handle.random.int(potential.length) : 0
  for (let step = 0; step < potential.length && candidates.length < wanted; step += 1) {
    const node = potential[(offset + step) % potential.length]
    if (node === undefined) continue
    const result = selectVictims(trial, node)
    if ('victims' in result) candidates.push(result)
    else rejections.set(node.name, result)
  }
  return { candidates, rejections }
}

function nothingFound(
  handle: Handle,
  rejections: ReadonlyMap<string, SchedulingRejection>,
): PostFilterResult {
  const text = formatDiagnosis({
    nodesTotal: handle.snapshot().nodes.length,
    rejections,
    absentRejection: unresolvable(name, 'Preemption is not helpful for scheduling'),
    preFilterMessage: '',
  })
  return { nominatedNodeName: '', message: `preemption: ${text}` }
}

/** Returns false if a victim could not be deleted. */
async function evict(
  handle: Handle,
  preemption: { readonly candidate: PreemptionCandidate; readonly pod: PodInfo },
  signal: AbortSignal,
): Promise<boolean> {
  const { candidate, pod } = preemption
  let isDone = true
  for (const other of handle.nominator.podsOn(candidate.nodeName)) {
    if (other.priority >= pod.priority || other.uid === pod.uid) continue
    // A nominated pod of lower priority loses its nomination, and may be scheduled elsewhere.
    handle.nominator.remove(other.uid)
    await quietly(handle, 'clear the nomination of', other, () =>
      handle.api.patchStatus(other, { nominatedNodeName: '' }, signal),
    )
  }
  for (const victim of candidate.victims) {
    const isRequested = await quietly(handle, 'preempt', victim, async () => {
      await handle.api.remove(
        victim,
        isPreempted(victim) ? undefined : disruptionCondition(handle, pod, victim),
        signal,
      )
      handle.api.event(victim, {
        type: 'Normal',
        reason: 'Preempted',
        message: `Preempted by pod ${pod.uid} on node ${candidate.nodeName}`,
      })
    })
    if (!isRequested) isDone = false
  }
  return isDone
}

/** NotFound counts as success. Returns false on other errors, so that the preemptor is retried. */
async function quietly(
  handle: Handle,
  what: string,
  pod: PodInfo,
  act: () => Promise<void>,
): Promise<boolean> {
  try {
    await act()
    return true
  } catch (error) {
    if (isNotFound(error)) return true
    handle.log[isConflict(error) ? 'debug' : 'warn'](`could not ${what} pod ${pod.key}`, {
      error: messageOf(error),
    })
    return false
  }
}

function disruptionCondition(handle: Handle, pod: PodInfo, victim: PodInfo) {
  const schedulerName = schedulerNameOf(pod.pod)
  return {
    type: 'DisruptionTarget',
    status: 'True',
    observedGeneration: handle.features.gates.PodObservedGenerationTracking
      ? victim.pod.metadata.generation
      : undefined,
    reason: disruptionReason,
    message: `${schedulerName}: preempting to accommodate a higher priority pod`,
    lastTransitionTime: formatTime(handle.clock.wallMs()),
  }
}

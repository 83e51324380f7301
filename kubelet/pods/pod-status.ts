/**
 * Computes a PodStatus from the spec and the observed state. Pure.
 *
 * The phase never regresses (Pending → Running → Succeeded | Failed). A condition's lastTransitionTime
 * changes only with its status. The result omits conditions that other components own.
 *
 * Source: kubelet `kubelet_pods.go` (getPhase, generateAPIPodStatus), `status/generate.go`.
 */
import { findCondition, setCondition } from '../../lib/api/meta/conditions.ts'
import type { PodCondition, PodStatus } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { containerStatusOf } from '../containers/container-status.ts'
import {
  allContainersOf,
  ephemeralContainersOf,
  initContainersOf,
  isAlive,
  latestRecord,
  mainContainersOf,
  mustRestartAll,
  type PodObservation,
  presentRecord,
  reportedRecord,
} from './pod-model.ts'
import { isPodDone } from './pod-plan.ts'
import type { KubeletPod } from './pod.ts'
import { type ResizePending, containerResizeOf } from './resize.ts'
import { isSidecar } from '../../lib/api/core/pod-resources.ts'

export interface PodStatusInput {
  readonly pod: KubeletPod
  readonly observed: PodObservation
  /** The wall clock, for timestamps. */
  readonly nowMs: number
  readonly monotonicMs: number
  readonly hostIP: string
  /** The secondary IP of a dual-stack node. */
  readonly otherHostIP?: string | undefined
  readonly qosClass: string
  /** The last reported status, initially the one from the apiserver. */
  readonly previous: PodStatus | undefined
  /** Why a requested resize has not been allocated. */
  readonly resizePending?: ResizePending | undefined
  /** Why the pod-level resources could not be applied. */
  readonly podResizeError?: string | undefined
  /** The generation that the kubelet has seen, if the cluster tracks it. */
  readonly observedGeneration?: number | undefined
  readonly hasRecursiveReadOnly?: boolean | undefined
  /** Everything has stopped and the sandbox is gone. */
  readonly isFinished: boolean
}

export type PodPhase = 'Pending' | 'Running' | 'Succeeded' | 'Failed'

/** The conditions that the kubelet owns. It preserves all others, such as readiness gates. */
export const ownConditions = [
  'PodReadyToStartContainers',
  'Initialized',
  'Ready',
  'ContainersReady',
  'PodResizePending',
  'PodResizeInProgress',
  'AllContainersRestarting',
] as const

export function podStatusOf(actual: PodStatusInput): PodStatus {
  const input = { ...actual, observed: withoutReplacementGaps(actual) }
  const { pod, observed, previous } = input
  const phase = phaseOf(input)
  const withRecords = { ...input, phase }
  const ip = podIpOf(input)
  const failure = observed.termination?.failure
  const message = failure?.message ?? previous?.message
  const reason = failure?.reason ?? previous?.reason
  const init = initContainersOf(pod).map((container) => containerStatusOf(withRecords, container, 'init'))
  const ephemeral = ephemeralContainersOf(pod)
    .toSorted(byName)
    .map((container) => containerStatusOf(withRecords, container, 'ephemeral'))
  return {
    ...generationOf(input),
    phase,
    ...(message === undefined ? {} : { message }),
    ...(reason === undefined ? {} : { reason }),
    startTime: previous?.startTime ?? formatTime(input.nowMs),
    hostIP: input.hostIP,
    hostIPs: [input.hostIP, input.otherHostIP].filter((ip) => ip !== undefined).map((ip) => ({ ip })),
    ...(ip === '' ? {} : { podIP: ip, podIPs: podIpsOf(input, ip) }),
    qosClass: input.qosClass,
    conditions: conditionsOf(withRecords),
    ...(init.length === 0 ? {} : { initContainerStatuses: init }),
    containerStatuses: mainContainersOf(pod)
      .toSorted(byName)
      .map((container) => containerStatusOf(withRecords, container, 'main')),
    ...(ephemeral.length === 0 ? {} : { ephemeralContainerStatuses: ephemeral }),
  }
}

/**
 * Hides the gap between a changed container and its replacement, by reporting the old container until the new
 * one runs. Kubernetes' kubelet does both steps within one sync, so it never reports that gap. Only a
 * readiness probe notices that the old container is gone.
 */
function withoutReplacementGaps({ pod, observed }: PodStatusInput): PodObservation {
  if (observed.sandbox?.isReady !== true) return observed
  let result = observed
  for (const { name, readinessProbe } of allContainersOf(pod)) {
    const { replaced, probeState: live } = observed.work.get(name) ?? {}
    if (replaced?.record.sandboxId !== observed.sandbox.id) continue
    const { record, probeState: last } = replaced
    const others = result.containers.filter(
      (one) => one.containerName !== name || one.attempt < record.attempt,
    )
    const probeState = live ?? (last && { ...last, isReady: last.isReady && readinessProbe === undefined })
    result = {
      ...result,
      containers: [...others, record],
      work: new Map([...result.work, [name, { probeState }]]),
    }
  }
  return result
}

function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : 1
}

function podIpOf({ pod, observed, previous, hostIP }: PodStatusInput): string {
  if (observed.sandbox === undefined) return previous?.podIP ?? ''
  return pod.spec.hostNetwork === true ? hostIP : observed.sandbox.ip
}

/** The primary IP, followed by the secondary one on a dual-stack node. */
function podIpsOf(
  { pod, observed, previous, otherHostIP }: PodStatusInput,
  ip: string,
): readonly { readonly ip: string }[] {
  if (observed.sandbox === undefined) return previous?.podIPs ?? [{ ip }]
  const other = pod.spec.hostNetwork === true ? otherHostIP : observed.sandbox.otherIp
  return other === undefined ? [{ ip }] : [{ ip }, { ip: other }]
}

/** The next phase, which never precedes the previous one. */
export function phaseOf(input: PodStatusInput): PodPhase {
  const phase = observedPhase(input)
  const stored = input.pod.status?.phase
  // If the API already has a terminal phase, keep that one. This kubelet may have started from a checkpoint
  // that predates the failure which ended the pod.
  return isTerminal(phase) && (stored === 'Succeeded' || stored === 'Failed') ? stored : phase
}

function observedPhase(input: PodStatusInput): PodPhase {
  const { pod, observed, previous } = input
  if (previous?.phase === 'Succeeded' || previous?.phase === 'Failed') return previous.phase
  const isAnythingAlive = observed.containers.some(isAlive)
  if (!isAnythingAlive && (observed.termination?.failure !== undefined || pod.status?.reason === 'Evicted')) {
    return input.isFinished || observed.containers.length === 0 ? 'Failed' : currentPhase(input)
  }
  // The phase becomes terminal only once the sidecars have exited too, because the scheduler and quotas then
  // treat the pod's resources as free.
  const isOver = isPodDone(pod, observed) && !isAnythingAlive
  if (isOver) return haveAllSucceeded(input) ? 'Succeeded' : 'Failed'
  if (input.isFinished && observed.termination !== undefined)
    return haveAllSucceeded(input) ? 'Succeeded' : 'Failed'
  return currentPhase(input)
}

/** Running once every main container has been started. */
function currentPhase({ pod, observed, previous }: PodStatusInput): PodPhase {
  if (previous?.phase === 'Running') return 'Running'
  const haveAllStarted = mainContainersOf(pod).every(
    (container) => reportedRecord(observed, container.name) !== undefined,
  )
  return haveAllStarted ? 'Running' : 'Pending'
}

function haveAllSucceeded({ pod, observed }: PodStatusInput): boolean {
  return mainContainersOf(pod).every((container) => {
    const record = latestRecord(observed, container.name)
    return record?.state === 'exited' && record.exitCode === 0
  })
}

type WithPhase = PodStatusInput & { readonly phase: PodPhase }

function conditionsOf(input: WithPhase): readonly PodCondition[] {
  const { observed, previous, nowMs } = input
  const containersReady = containersReadyOf(input)
  const next: PodCondition[] = [
    { type: 'PodReadyToStartContainers', status: observed.sandbox?.isReady === true ? 'True' : 'False' },
    initializedOf(input),
    readyOf(input, containersReady),
    containersReady,
    ...resizeOfPod(input).map((one) => ({
      ...one,
      lastProbeTime: findCondition(previous?.conditions, one.type)?.lastProbeTime ?? formatTime(nowMs),
    })),
    ...restartOf(input),
    ...evictionOf(input),
  ]
  let conditions: readonly PodCondition[] = (previous?.conditions ?? []).filter((condition) =>
    next.some((one) => one.type === condition.type),
  )
  for (const condition of next)
    conditions = setCondition(conditions, { ...condition, ...generationOf(input) }, formatTime(nowMs))
  return conditions
}

function generationOf({ observedGeneration }: PodStatusInput): Pick<PodStatus, 'observedGeneration'> {
  return observedGeneration === undefined ? {} : { observedGeneration }
}

function restartOf({ pod, observed, previous }: WithPhase): readonly PodCondition[] {
  const type = 'AllContainersRestarting'
  if (observed.termination === undefined && mustRestartAll(pod, observed))
    return [{ type, status: 'True', reason: 'ContainerExited' }]
  return findCondition(previous?.conditions, type) ? [{ type, status: 'False' }] : []
}

/** PodResizePending and PodResizeInProgress, which are present only while true. */
function resizeOfPod({ pod, observed, resizePending, podResizeError }: WithPhase): readonly PodCondition[] {
  const inFlight = [...initContainersOf(pod), ...mainContainersOf(pod)].filter((container) => {
    const record = reportedRecord(observed, container.name)
    return record?.state === 'running' && containerResizeOf(pod, container, record) !== 'none'
  })
  const failure = inFlight.map(({ name }) => observed.work.get(name)?.failure?.waiting).find(Boolean)
  const message = podResizeError ?? failure?.message
  return [
    ...(resizePending === undefined ? [] : [{ type: 'PodResizePending', status: 'True', ...resizePending }]),
    ...(inFlight.length === 0 && podResizeError === undefined
      ? []
      : [
          {
            type: 'PodResizeInProgress',
            status: 'True',
            ...(message === undefined ? {} : { reason: 'Error', message }),
          },
        ]),
  ]
}

/** DisruptionTarget lets a Job distinguish an eviction from a failure. */
function evictionOf({ observed }: WithPhase): readonly PodCondition[] {
  const failure = observed.termination?.failure
  if (failure?.reason !== 'Evicted') return []
  const { message } = failure
  return [{ type: 'DisruptionTarget', status: 'True', reason: 'TerminationByKubelet', message }]
}

function isTerminal(phase: PodPhase): boolean {
  return phase === 'Succeeded' || phase === 'Failed'
}

function initializedOf({ pod, observed, phase }: WithPhase): PodCondition {
  if (phase === 'Succeeded') return { type: 'Initialized', status: 'True', reason: 'PodCompleted' }
  // A finished pod has no sandbox, so use its latest records from any sandbox.
  const recordOf = isTerminal(phase) ? latestRecord : presentRecord
  const hasMain = mainContainersOf(pod).some((container) => recordOf(observed, container.name) !== undefined)
  const incomplete = initContainersOf(pod).filter((container) => {
    if (hasMain) return false
    const record = recordOf(observed, container.name)
    if (record === undefined) return true
    if (isSidecar(container)) return !(observed.work.get(container.name)?.probeState?.isStarted ?? false)
    return !(record.state === 'exited' && record.exitCode === 0)
  })
  if (incomplete.length === 0) return { type: 'Initialized', status: 'True' }
  return {
    type: 'Initialized',
    status: 'False',
    reason: 'ContainersNotInitialized',
    message: `containers with incomplete status: [${incomplete.map((container) => container.name).join(' ')}]`,
  }
}

function containersReadyOf({ pod, observed, phase }: WithPhase): PodCondition {
  const type = 'ContainersReady'
  if (phase === 'Succeeded') return { type, status: 'False', reason: 'PodCompleted' }
  const isDeletedUnstarted = observed.termination?.failure === undefined && observed.containers.length === 0
  if (phase === 'Failed' && !isDeletedUnstarted) return { type, status: 'False', reason: 'PodFailed' }
  const counted = [...initContainersOf(pod).filter(isSidecar), ...mainContainersOf(pod)]
  const unready = counted.filter((container) => {
    const record = latestRecord(observed, container.name)
    return !(
      record?.state === 'running' &&
      !record.isUnready &&
      (observed.work.get(container.name)?.probeState?.isReady ?? false)
    )
  })
  if (unready.length === 0) return { type, status: 'True' }
  return {
    type,
    status: 'False',
    reason: 'ContainersNotReady',
    message: `containers with unready status: [${unready.map((container) => container.name).join(' ')}]`,
  }
}

function readyOf({ pod, phase }: WithPhase, containersReady: PodCondition): PodCondition {
  if (containersReady.status !== 'True') return { ...containersReady, type: 'Ready' }
  const gates = pod.spec.readinessGates ?? []
  const missing = gates
    .map(({ conditionType }) => {
      const status = findCondition(pod.status?.conditions, conditionType)?.status
      if (status === 'True') return undefined
      return status === undefined
        ? `corresponding condition of pod readiness gate "${conditionType}" does not exist.`
        : `the status of pod readiness gate "${conditionType}" is not "True", but ${status}`
    })
    .filter(isDefined)
  if (missing.length === 0 || isTerminal(phase)) return { type: 'Ready', status: 'True' }
  return {
    type: 'Ready',
    status: 'False',
    reason: 'ReadinessGatesNotReady',
    message: missing.join(', '),
  }
}

/**
 * The invariant of the kubelet's writes: a pod's status fits its spec and its containers, and never goes
 * backwards. No stale cache excuses a violation.
 */
import { matchesRequiredNodeAffinity } from '../../../lib/api/core/node-affinity.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import type { Probe } from '../../../lib/api/types.ts'
import { keyOf } from '../../../lib/client/index.ts'
import {
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  onUpdate,
  type ReadProblem,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'
import { hasKubelet, hasUsableClaims } from './nodes.ts'
import { crowdingProblem, assignedNodeOf } from './placement.ts'

function statusProblem(before: Pod, after: Pod): ReadProblem {
  const restarts = ({ status }: Pod): number =>
    (status.containerStatuses ?? []).reduce((total, each) => total + each.restartCount, 0)
  const isRunning = after.status.containerStatuses?.some(({ state }) => state?.running)
  const hasFailure = after.status.containerStatuses?.some(({ state }) => state?.terminated?.exitCode !== 0)
  return (
    problemIf(
      isPodTerminal(before) && before.status.phase !== after.status.phase,
      `left the phase ${before.status.phase}`,
    ) ??
    unless(restarts(after) >= restarts(before), 'has fewer restarts than before') ??
    problemIf(
      isPodTerminal(after) && (isRunning || isPodReady(after)),
      'is finished, but running or ready',
    ) ??
    problemIf(
      after.status.phase === 'Succeeded' && hasFailure,
      'has succeeded, although a container has not',
    ) ??
    problemIf(
      isPodReady(after) &&
        !after.status.containerStatuses?.every(({ ready, state }) => ready && state?.running),
      'is ready, although a container is not',
    )
  )
}

/**
 * Checks a rejection for node affinity. The kubelet rereads its Node first, so no stale cache excuses a wrong
 * rejection.
 */
function rejectionProblem(before: Pod, after: Pod, { objects }: ComponentView): ReadProblem {
  if (after.status.reason !== 'NodeAffinity' || before.status.reason === 'NodeAffinity') return undefined
  const binding = objects.history(pods, keyOf(after)).findLast((change) => !change.before?.spec.nodeName)
  const states = objects.states(nodes, assignedNodeOf(after), binding?.revision ?? 0)
  return unless(
    states.some((node) => !node || !matchesRequiredNodeAffinity(after, node)),
    'was rejected, although its node has had the right labels since the binding',
  )
}

const fails = (handler: Pick<Probe, 'exec'> | undefined): boolean => handler?.exec?.command?.[0] === 'false'

/**
 * Whether the pod has a failing readiness probe, or a readiness gate. Nothing in a run sets a gate's
 * condition.
 */
const isNeverReady = ({ spec }: Pod): boolean =>
  spec.readinessGates !== undefined || fails(spec.containers[0]?.readinessProbe)

/** Whether a kubelet must reject the pod. Simulated nodes are Linux without AppArmor or these sysctls. */
function isInadmissible({ spec }: Pod): boolean {
  return Boolean(
    spec.os?.name === 'windows' || spec.securityContext.sysctls || spec.securityContext.appArmorProfile,
  )
}

/** Checks that the pod's status is possible under its spec. */
function specProblem(pod: Pod, wallMs: number): ReadProblem {
  const { spec, status } = pod
  const { started, state } = status.containerStatuses?.[0] ?? {}
  const delaySeconds = spec.containers[0]?.startupProbe?.initialDelaySeconds ?? -Infinity
  const isRejected = ['PodOSNotSupported', 'SysctlForbidden', 'AppArmor'].includes(status.reason ?? '')
  return (
    problemIf(isInadmissible(pod) && state?.running, 'runs, although its node cannot admit it') ??
    problemIf(isRejected && !isInadmissible(pod), `was rejected for ${status.reason} without a cause`) ??
    problemIf(isNeverReady(pod) && isPodReady(pod), 'is ready against its probe or gate') ??
    unless(
      !started || (parseApiTime(state?.running?.startedAt) ?? 0) + delaySeconds * 1000 <= wallMs,
      'has started before its startup probe',
    ) ??
    problemIf(
      isPodReady(pod) && (status.podIP === status.hostIP) !== Boolean(spec.hostNetwork),
      `has the address ${status.podIP}, against its hostNetwork`,
    )
  )
}

/**
 * Whether the pod must end by itself. A kubelet that restarts does not repeat a postStart hook, so a failing
 * hook may never end a pod that began before `restartedMs`.
 * Source: kubelet `kuberuntime_container.go`, where only startContainer runs the hook.
 */
function isFinite(pod: Pod, restartedMs: number): boolean {
  const { spec, status } = pod
  const { command, livenessProbe, lifecycle, restartPolicy = spec.restartPolicy } = spec.containers[0] ?? {}
  const isHookFatal =
    fails(lifecycle?.postStart) && (parseApiTime(status.startTime) ?? Infinity) > restartedMs
  const exits = !command?.includes('serve') || fails(livenessProbe) || isHookFatal
  return (
    (exits && restartPolicy !== 'Always') || spec.activeDeadlineSeconds !== undefined || isInadmissible(pod)
  )
}

export const kubeletInvariant: ControllerInvariant = {
  rule: "A kubelet changes only the pods of its node, and a pod's status is true of its own containers and never goes backwards.",
  safety: [
    onUpdate(pods, rejectionProblem),
    onUpdate(pods, (_before, after, { wallMs }) => specProblem(after, wallMs)),
    on(pods, ({ before, after, causes }) => {
      if (!before) return undefined
      return (
        unless(
          causes.some(({ origin }) => origin.process === assignedNodeOf(before)),
          `was changed by a kubelet other than that of ${assignedNodeOf(before)}`,
        ) ??
        problemIf(isLive(before) && !isLive(after), 'was deleted by its kubelet') ??
        (after && statusProblem(before, after))
      )
    }),
  ],
  findPendingWork: (objects, wallMs, sinceRestartMs) =>
    firstProblem(objects.list(pods), (pod) => {
      if (objects.get(nodes, assignedNodeOf(pod)) && !hasKubelet(objects, assignedNodeOf(pod)))
        return undefined
      if (!isLive(pod)) return 'is terminating'
      if (isPodTerminal(pod) || !objects.get(nodes, assignedNodeOf(pod)) || !hasUsableClaims(objects, pod))
        return undefined
      const images = pod.status.containerStatuses?.map(({ image }) => image)
      const isCurrent = pod.spec.containers.every(({ image }) => images?.includes(image))
      const isUp = isNeverReady(pod)
        ? pod.status.containerStatuses?.every(({ state }) => state?.running)
        : isPodReady(pod)
      // Without restarts, a pod stays unready once one of its containers has ended.
      const isDamaged =
        pod.spec.restartPolicy === 'Never' &&
        pod.status.containerStatuses?.some(({ state }) => state?.terminated)
      const restartedMs = wallMs - sinceRestartMs(assignedNodeOf(pod))
      return unless(
        !isFinite(pod, restartedMs) && (isDamaged || (isUp && isCurrent)),
        `is ${pod.status.phase} and has not reached its final state`,
      )
    }) ??
    firstProblem(objects.list(nodes), (node) => {
      const admitted = objects
        .list(pods)
        .filter((pod) => assignedNodeOf(pod) === keyOf(node) && pod.status.phase === 'Running')
      const problem = crowdingProblem(node, admitted)
      return problem && `has admitted a pod that ${problem}`
    }),
}

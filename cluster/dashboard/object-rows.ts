/** Summarizes nodes, workloads and pods as a status, a tone and, if unhealthy, a reason. */
import { podStatusText } from '../../lib/api/core/pod-columns.ts'
import { isPodReady, isPodTerminating, podCondition } from '../../lib/api/core/pod-conditions.ts'
import { findCondition, isConditionTrue } from '../../lib/api/meta/conditions.ts'
import type { DaemonSet, Deployment, Job, Node, Pod, StatefulSet } from '../../lib/api/persisted.ts'
import type { ContainerStatus } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ObjectRow } from './protocol.ts'

export type ObjectHealth = Omit<ObjectRow, 'uid' | 'kind' | 'namespace' | 'name'>

export function podHealth(pod: Pod): ObjectHealth {
  const containers = [...(pod.status.initContainerStatuses ?? []), ...(pod.status.containerStatuses ?? [])]
  const facts = {
    status: podStatusText(pod),
    node: pod.spec.nodeName,
    restarts: containers.reduce((sum, { restartCount }) => sum + (restartCount ?? 0), 0),
  }
  if (pod.status.phase === 'Succeeded' || isPodTerminating(pod)) return { ...facts, tone: 'plain' }
  if (isPodReady(pod)) return { ...facts, tone: 'good' }
  const scheduled = podCondition(pod, 'PodScheduled')
  if (scheduled?.status === 'False')
    return { ...facts, tone: scheduled.reason === 'Unschedulable' ? 'bad' : 'warn', why: scheduled.message }
  const [failure] = containers.map((container) => failureOf(container)).filter(isDefined)
  if (failure !== undefined || pod.status.phase === 'Failed')
    return { ...facts, tone: 'bad', why: pod.status.message ?? failure }
  const why = facts.node ? podCondition(pod, 'Ready')?.message : 'waiting to be scheduled'
  return { ...facts, tone: 'warn', why }
}

function failureOf({ name, state, lastState }: ContainerStatus): string | undefined {
  const waiting = state?.waiting
  const ended = waiting?.reason === 'CrashLoopBackOff' ? lastState?.terminated : state?.terminated
  if (ended?.exitCode)
    return `container ${name} exited with code ${ended.exitCode} (${ended.reason ?? 'Error'})`
  if (!waiting?.reason || ['ContainerCreating', 'PodInitializing'].includes(waiting.reason)) return undefined
  return `container ${name}: ${waiting.message ?? waiting.reason}`
}

export function nodeHealth({ spec, status }: Node): ObjectHealth {
  const ready = findCondition(status.conditions, 'Ready')
  if (ready?.status !== 'True') return { status: 'NotReady', tone: 'bad', why: ready?.message }
  const pressure = status.conditions?.find((one) => one.type.endsWith('Pressure') && one.status === 'True')
  if (pressure) return { status: pressure.type, tone: 'warn', why: pressure.message }
  if (spec.unschedulable) return { status: 'SchedulingDisabled', tone: 'warn', why: 'cordoned' }
  return { status: 'Ready', tone: 'good' }
}

export function deploymentHealth({ spec, status }: Deployment): ObjectHealth {
  const health = readiness({ ready: status.readyReplicas, wanted: spec.replicas })
  const failure = status.conditions?.find(
    (one) =>
      (one.type === 'ReplicaFailure' && one.status === 'True') || one.reason === 'ProgressDeadlineExceeded',
  )
  return failure ? { ...health, tone: 'bad', why: failure.message } : health
}

export function statefulSetHealth({ spec, status }: StatefulSet): ObjectHealth {
  return readiness({ ready: status.readyReplicas, wanted: spec.replicas })
}

export function daemonSetHealth({ status }: DaemonSet): ObjectHealth {
  return readiness({ ready: status.numberReady, wanted: status.desiredNumberScheduled })
}

export function jobHealth({ spec, status }: Job): ObjectHealth {
  const failed = findCondition(status.conditions, 'Failed')
  if (failed?.status === 'True') return { status: 'Failed', tone: 'bad', why: failed.message }
  if (isConditionTrue(status.conditions, 'Complete')) return { status: 'Complete', tone: 'plain' }
  if (spec.suspend) return { status: 'Suspended', tone: 'plain' }
  return { status: `${status.succeeded ?? 0}/${spec.completions ?? 1} done`, tone: 'good' }
}

function readiness({
  ready = 0,
  wanted = 0,
}: {
  readonly ready?: number
  readonly wanted?: number
}): ObjectHealth {
  const status = `${ready}/${wanted} ready`
  if (ready >= wanted) return { status, tone: 'good' }
  return { status, tone: 'warn', why: `waiting for ${wanted - ready} of its pods` }
}

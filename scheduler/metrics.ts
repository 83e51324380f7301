/** The scheduler's metrics, under kube-scheduler's names. */
import type { Metrics } from '../lib/platform/metrics.ts'
import type { QueuedPod } from './queue/queued-pod.ts'
import type { QueueLengths } from './queue/scheduling-queue.ts'

export interface SchedulerMetrics {
  cycleMs(durationMs: number): void
  pending(lengths: QueueLengths): void
  scheduled(pod: QueuedPod, nowMs: number): void
  failed(reason: 'Unschedulable' | 'SchedulerError', pod: QueuedPod, nowMs: number): void
}

const durationBuckets = [0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1, 2, 4, 8, 16]

export function createSchedulerMetrics(metrics: Metrics): SchedulerMetrics {
  const attempts = metrics.counter({
    name: 'scheduler_schedule_attempts_total',
    help: 'Attempts to schedule pods, by result',
    labels: ['result'],
  })
  const pendingPods = metrics.gauge({
    name: 'scheduler_pending_pods',
    help: 'Number of pending pods, by queue',
    labels: ['queue'],
  })
  const cycle = metrics.histogram({
    name: 'scheduler_scheduling_algorithm_duration_seconds',
    help: 'Time to choose a node',
    buckets: durationBuckets,
  })
  const total = metrics.histogram({
    name: 'scheduler_pod_scheduling_sli_duration_seconds',
    help: 'Time from first queueing a pod to binding it',
    buckets: durationBuckets,
  })
  const attemptSeconds = metrics.histogram({
    name: 'scheduler_scheduling_attempt_duration_seconds',
    help: 'Duration of a scheduling attempt, including binding',
    labels: ['profile', 'result'],
    buckets: durationBuckets,
  })
  const attemptsPerPod = metrics.histogram({
    name: 'scheduler_pod_scheduling_attempts',
    help: 'Number of attempts needed to schedule a pod',
    buckets: [1, 2, 4, 8, 16],
  })
  const recordAttempt = (result: string, { info, attemptStartedMs }: QueuedPod, nowMs: number): void => {
    attempts.add(1, { result })
    const profile = info.pod.spec.schedulerName
    const durationMs = nowMs - (attemptStartedMs ?? nowMs)
    attemptSeconds.observe(durationMs / 1000, { profile, result })
    metrics.timeline.span(result === 'scheduled' ? 'schedule and bind' : result, info.key, durationMs)
  }
  return {
    cycleMs: (durationMs) => cycle.observe(durationMs / 1000),
    pending({ active, backoff, unschedulable, gated }) {
      pendingPods.set(active, { queue: 'active' })
      pendingPods.set(backoff, { queue: 'backoff' })
      pendingPods.set(unschedulable, { queue: 'unschedulable' })
      pendingPods.set(gated, { queue: 'gated' })
    },
    scheduled(pod, nowMs) {
      recordAttempt('scheduled', pod, nowMs)
      attemptsPerPod.observe(pod.attempts)
      total.observe((nowMs - pod.firstSeenMs) / 1000)
    },
    failed: (reason, pod, nowMs) =>
      recordAttempt(reason === 'Unschedulable' ? 'unschedulable' : 'error', pod, nowMs),
  }
}

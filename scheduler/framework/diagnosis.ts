/**
 * Why a pod is unschedulable, and the message for `kubectl describe pod`:
 *
 *   0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had untolerated taint {k: v}. preemption: 0/3 …
 *
 * Source: kube-scheduler framework `FitError`.
 */
import type { SchedulingRejection } from './rejection.ts'

export interface Diagnosis {
  readonly nodesTotal: number
  /** Why each evaluated node was rejected. */
  readonly rejections: ReadonlyMap<string, SchedulingRejection>
  /** Applies to every node that is not in `rejections`. */
  readonly absentRejection: SchedulingRejection | undefined
  /** Set when preFilter rejected the pod. */
  readonly preFilterMessage: string
}

/** Every plugin that rejected a node. Their queueing hints decide when the pod is retried. */
export function rejectingPlugins(diagnosis: Diagnosis): ReadonlySet<string> {
  const names = new Set<string>()
  for (const rejection of diagnosis.rejections.values()) names.add(rejection.plugin)
  if (diagnosis.absentRejection) names.add(diagnosis.absentRejection.plugin)
  return names
}

/** Plugins that wait for an external event. The pod skips its backoff when that event arrives. */
export function pendingPlugins(diagnosis: Diagnosis): ReadonlySet<string> {
  const names = new Set<string>()
  for (const rejection of diagnosis.rejections.values()) {
    if (rejection.code === 'pending') names.add(rejection.plugin)
  }
  return names
}

/** The event text. `postFilterMessage` is appended as it is. */
export function formatDiagnosis(diagnosis: Diagnosis, postFilterMessage = ''): string {
  let text = `0/${diagnosis.nodesTotal} nodes are available:`
  if (diagnosis.preFilterMessage !== '') {
    text += ` ${diagnosis.preFilterMessage}.`
  } else {
    const histogram = reasonHistogram(diagnosis)
    if (histogram.length > 0) text += ` ${histogram.join(', ')}.`
  }
  return postFilterMessage === '' ? text : `${text} ${postFilterMessage}`
}

function reasonHistogram(diagnosis: Diagnosis): readonly string[] {
  const counts = new Map<string, number>()
  const count = (rejection: SchedulingRejection, times: number) => {
    for (const reason of rejection.reasons) counts.set(reason, (counts.get(reason) ?? 0) + times)
  }
  for (const rejection of diagnosis.rejections.values()) count(rejection, 1)
  const absent = diagnosis.nodesTotal - diagnosis.rejections.size
  if (absent > 0 && diagnosis.absentRejection) count(diagnosis.absentRejection, absent)
  return Array.from(counts, ([reason, times]) => `${times} ${reason}`).sort()
}

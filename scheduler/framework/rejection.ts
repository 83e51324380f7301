/**
 * The result of a plugin that rejects a node. Plugins return `undefined` on success and throw on errors.
 * Messages match upstream's exactly, because users search for them.
 *
 * Source: kube-scheduler framework `Status`.
 */

/**
 * `unschedulable`: preemption on this node may help.
 * `unresolvable`: preemption on this node cannot help.
 * `pending`: the plugin waits for an external event, and requeues the pod when it arrives.
 */
export type RejectionCode = 'unschedulable' | 'unresolvable' | 'pending'

export interface SchedulingRejection {
  readonly code: RejectionCode
  /** One or more, as shown in the pod's events. */
  readonly reasons: readonly string[]
  readonly plugin: string
}

/** A rejection that preemption might resolve. */
export function unschedulable(plugin: string, ...reasons: string[]): SchedulingRejection {
  return { code: 'unschedulable', reasons, plugin }
}

/** A rejection that preemption on this node cannot resolve. */
export function unresolvable(plugin: string, ...reasons: string[]): SchedulingRejection {
  return { code: 'unresolvable', reasons, plugin }
}

/**
 * Unschedulable pods, indexed by the kinds of change they wait for, so that a change visits only those pods.
 */
import type { ClusterChange, QueueingHint } from '../framework/cluster-change.ts'
import type { QueuedPod } from './queued-pod.ts'

export class ParkedPods {
  readonly #pods = new Map<string, QueuedPod>()
  readonly #gated = new Set<QueuedPod>()
  /** Keyed by `resource/action`, about twenty values. */
  readonly #listeners = new Map<string, Set<QueuedPod>>()

  get size(): number {
    return this.#pods.size
  }

  get gatedSize(): number {
    return this.#gated.size
  }

  get(uid: string): QueuedPod | undefined {
    return this.#pods.get(uid)
  }

  /** `hints` come from the plugins that rejected the pod. */
  add(pod: QueuedPod, hints: readonly QueueingHint[]): void {
    this.#pods.set(pod.info.uid, pod)
    if (pod.isGated) this.#gated.add(pod)
    for (const key of hints.flatMap(({ resource, actions }) =>
      actions.map((action) => `${resource}/${action}`),
    ))
      this.#listeners.set(key, (this.#listeners.get(key) ?? new Set<QueuedPod>()).add(pod))
  }

  delete(uid: string): QueuedPod | undefined {
    const pod = this.#pods.get(uid)
    if (pod === undefined) return undefined
    this.#pods.delete(uid)
    this.#gated.delete(pod)
    for (const listeners of this.#listeners.values()) listeners.delete(pod)
    return pod
  }

  /** Returns a copy. */
  all(): readonly QueuedPod[] {
    return [...this.#pods.values()]
  }

  /** Returns the pods with a hint for this kind of change, as a copy. */
  waitingFor({ resource, action }: ClusterChange): readonly QueuedPod[] {
    return resource === '*' ? this.all() : [...(this.#listeners.get(`${resource}/${action}`) ?? [])]
  }
}

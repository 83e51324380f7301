/**
 * Indexes pods and their watchers by `spec.nodeName`. Every kubelet lists and watches its own pods, and the
 * Node authorizer looks them up. Without this index, the work per pod would grow with the cluster.
 * The watchers of a single object are indexed here too, with its storage key in place of a node's name.
 */
import { fieldOf } from '../../lib/api/meta/json.ts'
import type { StoredObject } from '../storage/stored-object.ts'

/** Empty for a pod that is unscheduled or cannot be decoded. */
export function storedPodNodeName(pod: StoredObject | undefined): string {
  if (!pod?.mayHaveField('nodeName')) return ''
  try {
    const name = fieldOf(pod.object()['spec'], 'nodeName')
    return typeof name === 'string' ? name : ''
  } catch {
    return ''
  }
}

export class NodeIndex<T> {
  readonly #byNode = new Map<string, Set<T>>()
  readonly #nodes = new Map<T, string>()

  get size(): number {
    return this.#nodes.size
  }

  all(): Iterable<T> {
    return this.#nodes.keys()
  }

  on(nodeName: string): Iterable<T> {
    return this.#byNode.get(nodeName) ?? []
  }

  add(item: T, nodeName: string): void {
    this.#nodes.set(item, nodeName)
    this.#byNode.set(nodeName, (this.#byNode.get(nodeName) ?? new Set()).add(item))
  }

  delete(item: T): void {
    const nodeName = this.#nodes.get(item) ?? ''
    const items = this.#byNode.get(nodeName)
    this.#nodes.delete(item)
    items?.delete(item)
    if (items?.size === 0) this.#byNode.delete(nodeName)
  }
}

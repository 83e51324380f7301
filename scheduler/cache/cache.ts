/**
 * The scheduler cache: nodes and their pods from the informers, plus assumed pods, which have been scheduled
 * but whose binding has not been observed yet.
 *
 *                    forget (binding failed)
 *              ┌──────────────────────────────┐
 *              ▼                              │
 *   (unknown) ──assume──▶ assumed ──finishBinding──▶ assumed, expiring ──┐
 *       │                    │                              │            │ expire: never confirmed
 *       │  setPod            │ setPod                       │ setPod     ▼
 *       └───────────────▶  added  ◀──────────────────────────┘        (unknown)
 *
 * A pod is counted on at most one node, and informer events override assumptions. Node and pod events can
 * arrive in any order: a pod is tracked even if its node is not yet known or has been deleted.
 *
 * Source: `pkg/scheduler/backend/cache`.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Node, Pod } from '../../lib/api/persisted.ts'
import { LabelIndex } from './label-index.ts'
import { type NodeInfo, nodeInfoOf, withNode, withoutPod, withPod, zoneKeyOf } from './node-info.ts'
import { type PodInfo, podInfoOf } from './pod-info.ts'
import type { SchedulingSnapshot } from './snapshot.ts'

/** How long a bound pod stays assumed without confirmation from the informer. */
export const assumedPodExpiryMs = 120_000

interface KnownPod {
  readonly info: PodInfo
  readonly nodeName: string
  readonly isAssumed: boolean
  /** Set once the binding was acknowledged. */
  readonly expiresAtMs: number | undefined
}

export class SchedulerCache {
  readonly #clock: Clock
  readonly #pods = new Map<string, KnownPod>()
  readonly #podsByNode = new Map<string, Map<string, PodInfo>>()
  readonly #nodes = new Map<string, NodeInfo>()
  readonly #imageNodes = new Map<string, number>()
  readonly #labels = new LabelIndex()
  readonly #expiring = new Set<string>()
  /** The nodes in snapshot order. `#positions` indexes them, or is undefined if they must be reordered. */
  #list: NodeInfo[] = []
  #positions: ReadonlyMap<string, number> | undefined
  #snapshot: SchedulingSnapshot | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get nodesTotal(): number {
    return this.#nodes.size
  }

  /** A node was added or changed. */
  setNode(node: Node): void {
    const name = node.metadata.name
    const previous = this.#nodes.get(name)
    const next = previous
      ? withNode(previous, node)
      : nodeInfoOf(node, Array.from(this.#podsByNode.get(name)?.values() ?? []))
    this.#countImages(previous, next)
    if (previous === undefined || zoneKeyOf(previous.node) !== zoneKeyOf(node)) this.#positions = undefined
    this.#put(name, next)
  }

  /** Removes a node. Its pods are tracked until their own deletion. */
  removeNode(name: string): void {
    const previous = this.#nodes.get(name)
    if (previous === undefined) return
    this.#countImages(previous, undefined)
    this.#nodes.delete(name)
    this.#positions = undefined
    this.#snapshot = undefined
  }

  /** Adds or updates a bound, non-terminal pod, replacing any assumption. */
  setPod(pod: Pod): void {
    const info = podInfoOf(pod)
    const nodeName = pod.spec.nodeName ?? ''
    this.#drop(info.uid)
    this.#expiring.delete(info.uid)
    this.#pods.set(info.uid, { info, nodeName, isAssumed: false, expiresAtMs: undefined })
    this.#addToNode(nodeName, info)
  }

  /** Removes a pod that was deleted or has terminated. */
  removePod(uid: string): void {
    this.#drop(uid)
    this.#expiring.delete(uid)
    this.#pods.delete(uid)
  }

  /** Counts a pod on the node that was chosen for it. `info` carries the node's name. */
  assume(info: PodInfo): void {
    const nodeName = info.pod.spec.nodeName ?? ''
    if (this.#pods.has(info.uid)) throw new Error(`assume pod ${info.key}: it is already on a node`)
    this.#pods.set(info.uid, { info, nodeName, isAssumed: true, expiresAtMs: undefined })
    this.#addToNode(nodeName, info)
  }

  /**
   * Records that the binding was acknowledged. The assumption then expires unless an informer confirms it.
   */
  finishBinding(uid: string): void {
    const known = this.#pods.get(uid)
    if (!known?.isAssumed) return
    this.#pods.set(uid, { ...known, expiresAtMs: this.#clock.monotonicMs() + assumedPodExpiryMs })
    this.#expiring.add(uid)
  }

  /** Reverts an assumption. Does nothing if the informer has confirmed the pod. */
  forget(uid: string): boolean {
    if (!this.#pods.get(uid)?.isAssumed) return false
    this.removePod(uid)
    return true
  }

  isAssumed(uid: string): boolean {
    return this.#pods.get(uid)?.isAssumed ?? false
  }

  /** The node that a pod occupies, by informer or assumption. */
  nodeOf(uid: string): string | undefined {
    return this.#pods.get(uid)?.nodeName
  }

  /** Removes and returns expired assumed pods, so that the caller can requeue unschedulable pods. */
  expireAssumed(): readonly PodInfo[] {
    const nowMs = this.#clock.monotonicMs()
    const expired: PodInfo[] = []
    for (const uid of this.#expiring) {
      const known = this.#pods.get(uid)
      if (known === undefined || known.expiresAtMs === undefined || known.expiresAtMs > nowMs) continue
      expired.push(known.info)
      this.removePod(uid)
    }
    return expired
  }

  /** An immutable view of the current state. */
  snapshot(): SchedulingSnapshot {
    this.#snapshot ??= this.#takeSnapshot()
    return this.#snapshot
  }

  #takeSnapshot(): SchedulingSnapshot {
    if (this.#positions === undefined) this.#arrange()
    const positions = this.#positions ?? new Map<string, number>()
    const nodes = this.#list.slice()
    const get = (name: string): NodeInfo | undefined => {
      const position = positions.get(name)
      return position === undefined ? undefined : nodes[position]
    }
    return {
      nodes,
      get,
      nodesWithPods: (selectors, pod) =>
        [...this.#labels.nodesFor(selectors, pod)].map(get).filter((node) => node !== undefined),
      nodesWithImage: (image) => this.#imageNodes.get(image) ?? 0,
    }
  }

  #arrange(): void {
    this.#list = interleaveZones(Array.from(this.#nodes.values()))
    this.#positions = new Map(this.#list.map(({ name }, position) => [name, position]))
  }

  #put(name: string, info: NodeInfo): void {
    this.#nodes.set(name, info)
    this.#snapshot = undefined
    const position = this.#positions?.get(name)
    if (position !== undefined) this.#list[position] = info
  }

  #addToNode(nodeName: string, info: PodInfo): void {
    this.#labels.count(nodeName, info, 1)
    const pods = this.#podsByNode.get(nodeName)
    if (pods) pods.set(info.uid, info)
    else this.#podsByNode.set(nodeName, new Map([[info.uid, info]]))
    const node = this.#nodes.get(nodeName)
    if (node) this.#put(nodeName, withPod(node, info))
  }

  #drop(uid: string): void {
    const known = this.#pods.get(uid)
    if (known === undefined) return
    this.#labels.count(known.nodeName, known.info, -1)
    const pods = this.#podsByNode.get(known.nodeName)
    pods?.delete(uid)
    if (pods?.size === 0) this.#podsByNode.delete(known.nodeName)
    const node = this.#nodes.get(known.nodeName)
    if (node) this.#put(known.nodeName, withoutPod(node, uid))
  }

  #countImages(previous: NodeInfo | undefined, next: NodeInfo | undefined): void {
    const add = (image: string, delta: number) => {
      const count = (this.#imageNodes.get(image) ?? 0) + delta
      if (count === 0) this.#imageNodes.delete(image)
      else this.#imageNodes.set(image, count)
    }
    for (const image of previous?.imageBytes.keys() ?? []) add(image, -1)
    for (const image of next?.imageBytes.keys() ?? []) add(image, 1)
  }
}

/** Orders nodes round-robin by zone, so that a partial search covers all zones. */
function interleaveZones(nodes: readonly NodeInfo[]): NodeInfo[] {
  const zones = new Map<string, NodeInfo[]>()
  for (const info of nodes) {
    const zone = zoneKeyOf(info.node)
    const members = zones.get(zone)
    if (members) members.push(info)
    else zones.set(zone, [info])
  }
  const order: NodeInfo[] = []
  for (let round = 0; order.length < nodes.length; round += 1) {
    for (const members of zones.values()) {
      const info = members[round]
      if (info !== undefined) order.push(info)
    }
  }
  return order
}

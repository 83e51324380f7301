/**
 * Informer event handlers. Bound pods go to the cache and pending pods to the queue, which is also notified
 * of every change that could make a pod schedulable.
 *
 * A synced informer replays its objects to a new handler synchronously, so a new core starts with the full
 * state.
 */
import { deepEqual } from '../lib/api/meta/json.ts'
import { isPodTerminal } from '../lib/api/core/pod-conditions.ts'
import type { Namespace, Node, Pod } from '../lib/api/persisted.ts'
import type { Informer } from '../lib/client/index.ts'
import { podInfoOf } from './cache/pod-info.ts'
import type { DeviceInformers } from './devices/device-view.ts'
import type { ClusterChange } from './framework/cluster-change.ts'
import { assignedPodChanges, nodeChanges } from './queue/pod-changes.ts'
import type { SchedulerCore } from './scheduler-core.ts'
import type { StorageInformers } from './storage-view.ts'

export interface Sources {
  readonly nodes: Informer<Node>
  readonly pods: Informer<Pod>
  readonly namespaces?: Informer<Namespace>
  readonly storage?: StorageInformers
  readonly devices?: DeviceInformers | undefined
}

/** Registers the handlers, nodes before pods, and returns a function that removes them. */
export function feedCore(core: SchedulerCore, sources: Sources): () => void {
  const feeder = new CoreFeeder(core)
  const detachers = [
    sources.nodes.onChange({
      add: (node) => feeder.setNode(undefined, node),
      update: (previous, next) => feeder.setNode(previous, next),
      delete: (node) => feeder.removeNode(node),
    }),
    sources.pods.onChange({
      add: (pod) => feeder.changePod(undefined, pod),
      update: (previous, next) => feeder.changePod(previous, next),
      delete: (pod) => feeder.changePod(pod, undefined),
    }),
  ]
  const { queue } = core
  const labelsChanged = (previous: Namespace, next: Namespace) => {
    if (deepEqual(previous.metadata.labels, next.metadata.labels)) return
    queue.move({ resource: 'namespace', action: 'update' })
  }
  const detachNamespaces = sources.namespaces?.onChange({
    add: () => queue.move({ resource: 'namespace', action: 'add' }),
    update: labelsChanged,
  })
  if (sources.storage) detachers.push(...feedStorage(core, sources.storage))
  if (sources.devices) detachers.push(...feedDevices(core, sources.devices))
  return () => {
    detachNamespaces?.()
    for (const detach of detachers) detach()
  }
}

/** Forwards the storage events that can make a pod schedulable. */
function feedStorage({ queue }: SchedulerCore, storage: StorageInformers): readonly (() => void)[] {
  const { claims, volumes, classes, csiNodes, capacities } = storage
  const report = <T>(
    informer: Informer<T>,
    resource: 'persistentVolume' | 'storageClass' | 'csiNode' | 'csiStorageCapacity',
  ) =>
    informer.onChange({
      add: () => queue.move({ resource, action: 'add' }),
      update: () => queue.move({ resource, action: 'update' }),
    })
  return [
    claims.onChange({
      add: (next) => queue.move({ resource: 'persistentVolumeClaim', action: 'add', next }),
      update: (_, next) => queue.move({ resource: 'persistentVolumeClaim', action: 'update', next }),
    }),
    report(volumes, 'persistentVolume'),
    report(classes, 'storageClass'),
    report(csiNodes, 'csiNode'),
    report(capacities, 'csiStorageCapacity'),
  ]
}

function feedDevices(
  { queue }: SchedulerCore,
  { claims, slices, classes }: DeviceInformers,
): readonly (() => void)[] {
  const report = <T>(informer: Informer<T>, resource: 'resourceSlice' | 'deviceClass') =>
    informer.onChange({
      add: () => queue.move({ resource, action: 'add' }),
      update: () => queue.move({ resource, action: 'update' }),
      delete: () => queue.move({ resource, action: 'delete' }),
    })
  return [
    claims.onChange({
      add: (next) => queue.move({ resource: 'resourceClaim', action: 'add', next }),
      update: (previous, next) => queue.move({ resource: 'resourceClaim', action: 'update', previous, next }),
      delete: (previous) => queue.move({ resource: 'resourceClaim', action: 'delete', previous }),
    }),
    report(slices, 'resourceSlice'),
    report(classes, 'deviceClass'),
  ]
}

/** Translates node and pod events into cache and queue calls. */
class CoreFeeder {
  readonly #core: SchedulerCore

  constructor(core: SchedulerCore) {
    this.#core = core
  }

  setNode(previous: Node | undefined, next: Node): void {
    this.#core.cache.setNode(next)
    const changes: readonly ClusterChange[] =
      previous === undefined ? [{ resource: 'node', action: 'add', next }] : nodeChanges(previous, next)
    for (const change of changes) this.#core.queue.move(change)
  }

  removeNode(node: Node): void {
    this.#core.cache.removeNode(node.metadata.name)
    this.#core.queue.move({ resource: 'node', action: 'delete', previous: node })
  }

  /** `previous` is undefined for an add, and `next` for a delete. Otherwise both have the same uid. */
  changePod(previous: Pod | undefined, next: Pod | undefined): void {
    const { cache, queue } = this.#core
    const pod = next ?? previous
    if (pod === undefined) return
    const uid = pod.metadata.uid
    const wasOnNode = previous !== undefined && occupiesNode(previous)
    if (next !== undefined && occupiesNode(next)) {
      cache.setPod(next)
      queue.delete(uid)
      const changes: readonly ClusterChange[] =
        wasOnNode && previous
          ? assignedPodChanges(previous, next)
          : [{ resource: 'assignedPod', action: 'add', next }]
      for (const change of changes) queue.move(change)
      return
    }
    if (wasOnNode) {
      cache.removePod(uid)
      queue.move({ resource: 'assignedPod', action: 'delete', previous })
      return
    }
    if (next !== undefined && this.#isWaiting(next)) this.#changeWaiting(previous, next)
    else this.#dropWaiting(uid, pod)
  }

  #changeWaiting(previous: Pod | undefined, next: Pod): void {
    const { cache, queue } = this.#core
    const info = podInfoOf(next)
    // The pod is being bound, so it must not be queued again.
    if (cache.isAssumed(info.uid)) return
    if (previous === undefined) queue.add(info)
    else queue.update(podInfoOf(previous), info)
  }

  /** The pending pod was deleted, terminated, or assigned to another scheduler. */
  #dropWaiting(uid: string, pod: Pod): void {
    const { cache, queue } = this.#core
    const wasNominated = queue.nominator.nodeOf(uid) !== undefined
    queue.delete(uid)
    if (cache.forget(uid) || wasNominated)
      queue.move({ resource: 'assignedPod', action: 'delete', previous: pod })
  }

  #isWaiting(pod: Pod): boolean {
    return !isPodTerminal(pod) && this.#core.hasProfileFor(pod)
  }
}

function occupiesNode(pod: Pod): boolean {
  return (pod.spec.nodeName ?? '') !== '' && !isPodTerminal(pod)
}

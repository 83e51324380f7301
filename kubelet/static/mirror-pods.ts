/**
 * Maintains a mirror pod, with its status, for each local pod. A deleted mirror is recreated, and the local
 * pod is not affected.
 */
import { pods } from '../../lib/api/core/pod.ts'
import { isMirrorPod, isPodTerminal, mirrorAnnotation } from '../../lib/api/core/pod-conditions.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { PodStatus } from '../../lib/api/types.ts'
import { type ComponentClient, keyOf, type SharedInformer } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { StatusManager } from '../pods/status-manager.ts'
import type { KubeletPlatform } from '../platform.ts'
import { mirrorOf } from './local-pod.ts'

/** The per-pod retry delay after a failed write. */
const retryMs = 10_000

interface MirrorPodsOptions {
  readonly platform: Pick<KubeletPlatform, 'clock' | 'log'>
  readonly client: ComponentClient
  /** The pods that are bound to this node. */
  readonly informer: SharedInformer<KubeletPod>
  readonly status: StatusManager
}

export class MirrorPods {
  readonly #options: MirrorPodsOptions
  /** By the local pod's uid. */
  readonly #statuses = new Map<string, PodStatus>()
  /** Keyed by the local pod's uid after a failed create, or by the mirror's after a failed delete. */
  readonly #retryAtMs = new Map<string, number>()
  #local: ReadonlyMap<string, KubeletPod> = new Map()

  constructor(options: MirrorPodsOptions) {
    this.#options = options
  }

  /** Replaces the set of local pods. */
  set(local: readonly KubeletPod[]): void {
    const next = new Map(local.map((pod) => [pod.metadata.uid, pod]))
    for (const uid of this.#local.keys()) if (!next.has(uid)) this.#statuses.delete(uid)
    this.#local = next
  }

  /** Records a local pod's status. */
  report({ metadata }: KubeletPod, status: PodStatus): void {
    this.#statuses.set(metadata.uid, status)
    const mirror = this.#options.informer.orEmpty.get(metadata.namespace, metadata.name)
    if (mirror !== undefined) this.onMirror(mirror)
  }

  /** A mirror has appeared or changed. */
  onMirror(mirror: KubeletPod): void {
    const status = this.#statuses.get(mirroredUid(mirror))
    if (status !== undefined) this.#options.status.set(mirror, status, false)
  }

  /** Deletes orphaned mirror pods and creates missing ones. Requires a synced informer. */
  async sync(node: Node, signal: AbortSignal): Promise<void> {
    const { client, informer, platform } = this.#options
    for (const [uid, atMs] of this.#retryAtMs)
      if (atMs <= platform.clock.monotonicMs()) this.#retryAtMs.delete(uid)
    const missing = new Map(this.#local)
    for (const mirror of informer.stale.list().filter(isMirrorPod)) {
      const { name, namespace, uid, deletionTimestamp } = mirror.metadata
      const shown = this.#local.get(mirroredUid(mirror))
      // A phase never regresses, so a pod that runs again needs a new mirror.
      const isOutlived = isPodTerminal(mirror) && this.#statuses.get(mirroredUid(mirror))?.phase === 'Running'
      if (shown && keyOf(shown) === keyOf(mirror) && deletionTimestamp === undefined && !isOutlived) {
        missing.delete(mirroredUid(mirror))
        continue
      }
      const options = { gracePeriodSeconds: 0, preconditions: { uid }, signal }
      await this.#write(mirror, signal, () => client.resource(pods, namespace).delete(name, options))
    }
    for (const pod of missing.values()) {
      const resource = client.resource(pods, pod.metadata.namespace)
      await this.#write(pod, signal, () => resource.create(mirrorOf(pod, node), { signal }))
    }
  }

  async #write(pod: KubeletPod, signal: AbortSignal, write: () => Promise<unknown>): Promise<void> {
    const { clock, log } = this.#options.platform
    const uid = pod.metadata.uid
    if (this.#retryAtMs.has(uid)) return
    try {
      await write()
    } catch (error) {
      if (signal.aborted) throw error
      this.#retryAtMs.set(uid, clock.monotonicMs() + retryMs)
      log.warn('failed to sync a mirror pod; retrying', {
        pod: keyOf(pod),
        error: messageOf(error),
      })
    }
  }
}

function mirroredUid(mirror: KubeletPod): string {
  return mirror.metadata.annotations?.[mirrorAnnotation] ?? ''
}

/**
 * Keeps one mirror pod in the API for each pod that the node knows from its files, with that pod's status. A
 * mirror only shows: one that somebody deletes is made again, and its pod is not touched.
 */
import { pods } from '../../api/core/pod.ts'
import { isMirrorPod, mirrorAnnotation } from '../../api/core/pod-conditions.ts'
import type { Node, Pod, PodStatus } from '../../api/types.ts'
import { type ApiClient, type Informer, keyOf } from '../../client/index.ts'
import { messageOf } from '../../platform/assert.ts'
import type { StatusManager } from '../status-manager.ts'
import type { KubeletPlatform } from '../platform.ts'
import { mirrorOf } from './local-pod.ts'

/** After a write that failed, the same pod is left alone for this long. */
const retryMs = 10_000

interface MirrorPodsOptions {
  readonly platform: Pick<KubeletPlatform, 'clock' | 'log'>
  readonly client: ApiClient
  /** The API's pods of this node. */
  readonly informer: Informer<Pod>
  readonly status: StatusManager
}

export class MirrorPods {
  readonly #options: MirrorPodsOptions
  /** By the local pod's uid. */
  readonly #statuses = new Map<string, PodStatus>()
  /** By the uid of the pod whose mirror could not be made, or of the mirror that could not be deleted. */
  readonly #retryAtMs = new Map<string, number>()
  #local: ReadonlyMap<string, Pod> = new Map()

  constructor(options: MirrorPodsOptions) {
    this.#options = options
  }

  /** These are all local pods. */
  set(local: readonly Pod[]): void {
    const next = new Map(local.map((pod) => [pod.metadata.uid ?? '', pod]))
    for (const uid of this.#local.keys()) if (!next.has(uid)) this.#statuses.delete(uid)
    this.#local = next
  }

  /** A local pod has this status now. */
  report({ metadata }: Pod, status: PodStatus): void {
    this.#statuses.set(metadata.uid ?? '', status)
    const mirror = this.#options.informer.get(metadata.namespace, metadata.name ?? '')
    if (mirror !== undefined) this.onMirror(mirror)
  }

  /** A mirror has appeared or changed. */
  onMirror(mirror: Pod): void {
    const status = this.#statuses.get(mirroredUid(mirror))
    if (status !== undefined) this.#options.status.set(mirror, status, false)
  }

  /**
   * Deletes the mirrors that show no local pod and creates those that are missing. Needs a synced informer.
   */
  async sync(node: Node, signal: AbortSignal): Promise<void> {
    const { client, informer, platform } = this.#options
    for (const [uid, atMs] of this.#retryAtMs)
      if (atMs <= platform.clock.monotonicMs()) this.#retryAtMs.delete(uid)
    const missing = new Map(this.#local)
    for (const mirror of informer.list().filter(isMirrorPod)) {
      const { name = '', namespace, uid, deletionTimestamp } = mirror.metadata
      const shown = this.#local.get(mirroredUid(mirror))
      if (shown !== undefined && keyOf(shown) === keyOf(mirror) && deletionTimestamp === undefined) {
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

  async #write(pod: Pod, signal: AbortSignal, write: () => Promise<unknown>): Promise<void> {
    const { clock, log } = this.#options.platform
    const uid = pod.metadata.uid ?? ''
    if (this.#retryAtMs.has(uid)) return
    try {
      await write()
    } catch (error) {
      if (signal.aborted) throw error
      this.#retryAtMs.set(uid, clock.monotonicMs() + retryMs)
      log.warn('a mirror pod could not be written; it is tried again', {
        pod: keyOf(pod),
        error: messageOf(error),
      })
    }
  }
}

function mirroredUid(mirror: Pod): string {
  return mirror.metadata.annotations?.[mirrorAnnotation] ?? ''
}

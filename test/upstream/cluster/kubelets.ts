/** Plays the kubelets. A pod starts in the state that its image names, or else becomes ready. */
import { pods } from '../../../lib/api/core/pod.ts'
import { asKind } from '../../../lib/api/meta/as-kind.ts'
import { isConflict, isInvalid, isNotFound } from '../../../lib/api/meta/status.ts'
import type { ContainerState, PodStatus } from '../../../lib/api/types.ts'
import { formatTime } from '../../../lib/platform/clock.ts'
import type { TestControlPlane } from './control-plane.ts'
import type { ObjectScope, ScopedObject } from './scope.ts'

export class Kubelets {
  readonly #plane: TestControlPlane
  readonly #scope: ObjectScope
  /** The addresses of the pods that have been started, by uid. */
  readonly #addresses = new Map<string, string>()

  constructor(plane: TestControlPlane, scope: ObjectScope) {
    this.#plane = plane
    this.#scope = scope
  }

  /** Starts the new pods of the nodes that exist, and ends the deleted ones. */
  async sync(): Promise<void> {
    const work = this.#scope.list('Pod').map((pod) =>
      this.#advance(pod).catch((error: unknown) => {
        // The pod has been removed or replaced meanwhile.
        if (!isNotFound(error) && !isConflict(error) && !isInvalid(error)) throw error
      }),
    )
    await Promise.all(work)
  }

  /**
   * `state` is ready, unready, unpullable, crashing, or exit-CODE. A pod that has ended stays as it is,
   * and so does one without a node, which no kubelet knows.
   */
  async report(pod: ScopedObject, state: string): Promise<void> {
    const { client, platform } = this.#plane
    const { uid, name, namespace } = pod.metadata
    const { spec, status: before } = asKind('Pod', pod)
    if (!spec.nodeName || /Succeeded|Failed/.test(before.phase ?? '')) return
    const podIP = this.#addresses.get(uid) ?? `10.244.0.${this.#addresses.size + 1}`
    this.#addresses.set(uid, podIP)
    const status = { ...statusOf(state, formatTime(platform.clock.wallMs())), podIP, podIPs: [{ ip: podIP }] }
    await client
      .resource(pods, namespace)
      .patch(name, { metadata: { uid }, status }, { type: 'strategic', subresource: 'status' })
  }

  async #advance(pod: ScopedObject): Promise<void> {
    const { uid, name, namespace, deletionTimestamp, deletionGracePeriodSeconds, finalizers } = pod.metadata
    const { spec } = asKind('Pod', pod)
    if (!this.#scope.find('Node', spec.nodeName ?? '')) return
    if (deletionTimestamp === undefined) {
      if (!this.#addresses.has(uid)) await this.report(pod, spec.containers[0]?.image ?? '')
    } else if (!this.#scope.isHolding) {
      if (finalizers?.length) await this.report(pod, 'exit-137')
      if (deletionGracePeriodSeconds !== 0)
        await this.#plane.client
          .resource(pods, namespace)
          .delete(name, { gracePeriodSeconds: 0, preconditions: { uid } })
    }
  }
}

function statusOf(name: string, now: string): PodStatus {
  const status = (phase: string, state: ContainerState, { ready = false, restartCount = 0 } = {}) => ({
    phase,
    conditions: [{ type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: now }],
    containerStatuses: [{ name: 'c', image: name, imageID: '', ready, restartCount, state }],
  })
  if (name === 'unpullable') return status('Pending', { waiting: { reason: 'ImagePullBackOff' } })
  if (name === 'crashing')
    return status('Running', { waiting: { reason: 'CrashLoopBackOff' } }, { restartCount: 3 })
  if (!name.startsWith('exit-'))
    return status('Running', { running: { startedAt: now } }, { ready: name !== 'unready' })
  const exitCode = Number(name.slice('exit-'.length))
  return status(exitCode === 0 ? 'Succeeded' : 'Failed', { terminated: { exitCode, finishedAt: now } })
}

/**
 * The scheduler's writes to ResourceClaims. An allocation takes two: the finalizer, then the status. Removing
 * the finalizer therefore changes the claim's resourceVersion even if no allocation is stored yet, which
 * makes any status write that is still in flight fail.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import { ApiError, isConflict } from '../../lib/api/meta/status.ts'
import type { ResourceClaim } from '../../lib/api/persisted.ts'
import { claimFinalizer, deviceIdOf } from '../../lib/api/resource/names.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import { type ComponentClient, keyOf, listAll } from '../../lib/client/index.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { beginDecision } from '../../lib/platform/instrumentation/decisions.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { DeviceView } from './device-view.ts'

const conflictsMax = 10
const timeoutMs = 10_000

export class ClaimWriter {
  readonly #client: ComponentClient
  readonly #view: DeviceView

  constructor(client: ComponentClient, view: DeviceView) {
    this.#client = client
    this.#view = view
  }

  /** Stores the allocation of `planned` unless it is stored already, and reserves the claim for the pod. */
  async reserve(planned: ResourceClaim, pod: PodInfo, signal: AbortSignal): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#reserveOnce(planned, pod, signal)
      } catch (error) {
        if (!isConflict(error) || attempt === conflictsMax) throw error
      }
    }
  }

  /** Frees the devices of a claim that no running pod uses. @throws Conflict if it has changed */
  async deallocate(claim: ResourceClaim, signal: AbortSignal): Promise<void> {
    const cleared = await this.#resource(claim).updateStatus({ ...claim, status: {} }, { signal, timeoutMs })
    this.#view.assume(await this.#withoutFinalizer(cleared, signal))
  }

  /**
   * Prepares a term as leader. The former leader's allocations may be missing from the cache, or may still be
   * in flight.
   */
  async takeOver(signal: AbortSignal): Promise<void> {
    this.#view.reset()
    const { items } = await listAll(this.#client.resource(resourceClaims), { signal }).catch(
      (error: unknown) => {
        // An apiserver of an older release does not serve claims, so there are none.
        if (error instanceof ApiError && [403, 404].includes(error.code)) return { items: [] }
        throw error
      },
    )
    for (const claim of items) {
      sometimes('scheduler: a new leader fences an allocation', isPending(claim))
      this.#view.assume(isPending(claim) ? await this.#withoutFinalizer(claim, signal) : claim)
    }
  }

  /**
   * Removes the finalizer from each claim whose allocation stopped half-way and that no binding uses, so that
   * the view frees its devices. The view waits for the informer to show the result, because a pod may take
   * the claim in the meantime.
   */
  async fenceAbandoned(signal: AbortSignal): Promise<void> {
    const abandoned = this.#view.informers.claims
      .list()
      .filter((claim) => isPending(claim) && !this.#view.isHeld(claim))
    await Promise.all(abandoned.map((claim) => this.#withoutFinalizer(claim, signal)))
  }

  async #reserveOnce(planned: ResourceClaim, pod: PodInfo, signal: AbortSignal): Promise<void> {
    const resource = this.#resource(planned)
    const options = { signal, timeoutMs }
    let claim = await resource.get(planned.metadata.name, options)
    if (claim.metadata.uid !== planned.metadata.uid || claim.metadata.deletionTimestamp !== undefined)
      throw new Error(`resourceclaim ${keyOf(claim)} was deleted in the meantime`)
    const { allocation = planned.status.allocation, reservedFor = [] } = claim.status
    const devicesOf = (of: typeof allocation) => [
      of?.devices?.results?.map(deviceIdOf) ?? [],
      of?.nodeSelector === undefined,
    ]
    if (!deepEqual(devicesOf(allocation), devicesOf(planned.status.allocation)))
      throw new Error(`resourceclaim ${keyOf(claim)} got a different allocation in the meantime`)
    if (reservedFor.some(({ uid }) => uid === pod.uid)) return this.#view.assume(claim)
    const { finalizers = [] } = claim.metadata
    if (!claim.status.allocation && !finalizers.includes(claimFinalizer))
      claim = await resource.update(
        { ...claim, metadata: { ...claim.metadata, finalizers: [...finalizers, claimFinalizer] } },
        options,
      )
    const consumer = { resource: 'pods', name: pod.name, uid: pod.uid }
    this.#view.assume({ ...claim, status: { ...claim.status, allocation } })
    this.#view.assume(
      await resource.updateStatus(
        { ...claim, status: { ...claim.status, allocation, reservedFor: [...reservedFor, consumer] } },
        options,
      ),
    )
  }

  /**
   * Removes the finalizer. The write is conditional on this version of the claim, so it is safe even if the
   * cache is stale.
   */
  #withoutFinalizer(claim: ResourceClaim, signal: AbortSignal): Promise<ResourceClaim> {
    const finalizers = claim.metadata.finalizers?.filter((name) => name !== claimFinalizer)
    const next = { ...claim, metadata: { ...claim.metadata, finalizers } }
    return withAnySignal([signal], (own) => {
      beginDecision(own)
      return this.#resource(claim).update(next, { signal: own, timeoutMs })
    })
  }

  #resource({ metadata }: ResourceClaim) {
    return this.#client.resource(resourceClaims, metadata.namespace)
  }
}

/** Whether the claim is between the two writes of an allocation or deallocation. */
function isPending({ metadata, status }: ResourceClaim): boolean {
  return !status.allocation && metadata.finalizers?.includes(claimFinalizer) === true
}

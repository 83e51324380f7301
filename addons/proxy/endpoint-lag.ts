/**
 * Delays the changes of the EndpointSlices of a Service that has `endpointLagAnnotation`.
 *
 * Kubernetes' kube-proxy updates its rules at most once a second, so a pod still receives connections after
 * it has been told to stop. This proxy is usually faster than the pod's exit, which would hide that race from
 * a test. The slices of other Services pass through unchanged.
 */
import { endpointLagAnnotation } from '../../lib/api/core/test-annotations.ts'
import type { EndpointSlice, Service } from '../../lib/api/persisted.ts'
import { keyOf } from '../../lib/client/informer.ts'
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { parseDuration } from '../../lib/platform/encoding/duration.ts'

const lagMsMax = 60_000

interface DelayedSlice {
  /** The version of the slice that the rules currently reflect. Undefined if the slice did not exist yet. */
  visible: EndpointSlice | undefined
  /** All pending changes of one slice have the same lag, so they stay in order. */
  readonly lagMs: number
  readonly timers: Set<Timer>
}

export class EndpointLag {
  readonly #clock: Clock
  readonly #onDue: () => void
  readonly #delayed = new Map<string, DelayedSlice>()

  /** `onDue` is called when a change has become visible in `view`. */
  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock
    this.#onDue = onDue
  }

  /** Notes that the slice `key` of `service` has changed. An undefined state means that it does not exist. */
  noteChange(
    key: string,
    service: Service | undefined,
    { before, after }: { readonly before?: EndpointSlice; readonly after?: EndpointSlice },
  ): void {
    const delayed = this.#delayed.get(key) ?? { visible: before, lagMs: lagMsOf(service), timers: new Set() }
    if (delayed.lagMs === 0) {
      this.#onDue()
      return
    }
    this.#delayed.set(key, delayed)
    const timer = this.#clock.setTimer(delayed.lagMs, () => {
      delayed.visible = after
      delayed.timers.delete(timer)
      if (delayed.timers.size === 0) this.#delayed.delete(key)
      this.#onDue()
    })
    delayed.timers.add(timer)
  }

  /** The `current` slices without the changes that are not due yet. */
  view(current: readonly EndpointSlice[]): readonly EndpointSlice[] {
    if (this.#delayed.size === 0) return current
    const earlier = [...this.#delayed.values()].map(({ visible }) => visible)
    return [
      ...current.filter((slice) => !this.#delayed.has(keyOf(slice))),
      ...earlier.filter((slice) => slice !== undefined),
    ]
  }

  close(): void {
    for (const { timers } of this.#delayed.values()) for (const timer of timers) timer.cancel()
    this.#delayed.clear()
  }
}

function lagMsOf(service: Service | undefined): number {
  const lagMs = parseDuration(service?.metadata.annotations?.[endpointLagAnnotation] ?? '0') ?? 0
  return Math.max(0, Math.min(lagMs, lagMsMax))
}

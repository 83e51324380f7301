/** Decides what happens to the events of a process's connections while some of its links are cut. */
import type { Clock, Timer } from '../../platform/clock.ts'
import { untilAborted } from '../../platform/async/signals.ts'

export type LinkDirection = 'in' | 'out'

/** The `host:port` that was dialled, or undefined for a connection that was accepted. */
export type Remote = string | undefined

/** Runs one event of a stream, now or when its link heals. Returns false if the event is lost. */
export type GatedDelivery = (direction: LinkDirection, event: () => void) => boolean

/** The time after which a real connection gives up on a silent peer. */
const silenceMsMax = 45_000

export class LinkGate {
  /** Whether a cut loses the frames and messages of a stream. Otherwise they arrive when the link heals. */
  readonly isLossy: boolean
  readonly #held = new Set<{ remote: Remote; direction: LinkDirection; event: () => void }>()
  readonly #clock: Clock
  readonly #listeners = new Set<() => void>()
  #isCut: (remote: Remote, direction: LinkDirection) => boolean = () => false

  constructor(clock: Clock, { isLossy }: { readonly isLossy: boolean }) {
    this.#clock = clock
    this.isLossy = isLossy
  }

  /** Releases the held events of the links that are no longer cut, in order. */
  set(isCut: (remote: Remote, direction: LinkDirection) => boolean): void {
    // Update `#isCut` last, so that an event caused by a released event cannot overtake one that is still
    // held.
    for (const held of this.#held) {
      if (isCut(held.remote, held.direction)) continue
      this.#held.delete(held)
      held.event()
    }
    this.#isCut = isCut
    for (const listener of this.#listeners) listener()
  }

  /**
   * Calls `giveUp` once either direction has been cut for `silenceMsMax`. Returns a function that cancels the
   * wait.
   */
  onSilence(remote: Remote, giveUp: () => void): () => void {
    let timer: Timer | undefined
    const listener = (): void => {
      const isCut = this.#isCut(remote, 'in') || this.#isCut(remote, 'out')
      if (!isCut) timer?.cancel()
      timer = isCut ? (timer ?? this.#clock.setTimer(silenceMsMax, giveUp)) : undefined
    }
    this.#listeners.add(listener)
    listener()
    return () => {
      timer?.cancel()
      this.#listeners.delete(listener)
    }
  }

  isCut(remote: Remote, direction: LinkDirection): boolean {
    return this.#isCut(remote, direction)
  }

  /** Runs `event` now, or when the link heals. */
  run(remote: Remote, direction: LinkDirection, event: () => void): void {
    if (this.#isCut(remote, direction)) this.#held.add({ remote, direction, event })
    else event()
  }

  /** Undefined if there is nothing to wait for. @throws the signal's reason */
  wait(remote: Remote, direction: LinkDirection, signal?: AbortSignal): Promise<void> | undefined {
    if (!this.#isCut(remote, direction)) return undefined
    const held = { remote, direction, event: (): void => {} }
    this.#held.add(held)
    const released = new Promise<void>((resolve) => {
      held.event = resolve
    })
    return untilAborted(released, signal).finally(() => this.#held.delete(held))
  }

  /**
   * An ordered stream must not continue after a gap. Once it has lost an event it loses all later ones, and
   * `reset` is called when the link heals.
   */
  stream(remote: Remote, reset: () => void): GatedDelivery {
    let hasGap = false
    return (direction, event) => {
      if (hasGap) return false
      const isLost = this.isLossy && this.#isCut(remote, direction)
      hasGap = isLost
      this.run(remote, direction, isLost ? reset : event)
      return !isLost
    }
  }
}

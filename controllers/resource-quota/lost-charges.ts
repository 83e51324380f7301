/**
 * Finds the *lost charges* of a quota: those that no object will ever use or refund. Such a charge belongs to
 * a write that failed, or to an object whose refund was lost with an earlier leader. The method also works in
 * a namespace whose objects change all the time. It does no I/O.
 *
 * The *excess* is what is charged beyond the usage of the stored objects. It consists of lost charges and of
 * writes in flight. `settleMs` after the excess was sampled, all writes that were then in flight have ended.
 * Those that succeeded can be told from later writes by their objects' creation times. Whatever remains of
 * the sample after subtracting them is lost.
 */
import type { Resources } from '../../lib/api/core/pod-resources.ts'
import { maxQuantity, type Quantity, subtractQuantities, zeroQuantity } from '../../lib/api/meta/quantity.ts'

/** This must exceed the time between a write's admission and its storage. */
export const settleMs = 30_000

export interface ExcessSample {
  readonly excess: Resources
  /**
   * Every object that the sample has counted has at most this revision. Every object that is stored later has
   * a higher one.
   */
  readonly revision: number
  readonly wallMs: number
  readonly monotonicMs: number
}

/** The creation of an object, or an update that has made it use more. */
export interface Arrival {
  readonly usage: Resources
  readonly revision: number
  /** The object's `creationTimestamp`, which precedes its admission and is rounded down to a second. */
  readonly createdMs: number
}

export class LostCharges {
  /** Oldest first, and at most one for each second. */
  #samples: ExcessSample[] = []
  #arrivals: Arrival[] = []

  noteArrival(arrival: Arrival): void {
    this.#arrivals.push(arrival)
  }

  /**
   * Adds a sample of current data, and returns the charges that are now known to be lost. Each is returned
   * once.
   */
  find(latest: ExcessSample): Resources {
    // Keep only the last sample of each second. Creation times are whole seconds, so that sample is the least
    // likely to share its second with objects that were created after it.
    const secondOf = ({ wallMs }: ExcessSample): number => Math.floor(wallMs / 1000)
    const samples = [...this.#samples.filter((each) => secondOf(each) !== secondOf(latest)), latest]
    const isSettled = (sample: ExcessSample): boolean => latest.monotonicMs - sample.monotonicMs >= settleMs
    const lost = new Map<string, Quantity>()
    for (const [index, sample] of samples.entries()) {
      if (!isSettled(sample)) break
      for (const name of sample.excess.keys()) {
        const amount = this.#lostIn(sample, samples.slice(index), name)
        if (amount.nano > 0n) lost.set(name, maxQuantity(amount, lost.get(name) ?? zeroQuantity))
      }
    }
    const isBalanced = lost.size > 0 || latest.excess.size === 0
    this.#samples = isBalanced ? [] : samples.filter((each) => !isSettled(each))
    const [oldest = latest] = this.#samples
    this.#arrivals = this.#arrivals.filter(({ revision }) => revision > oldest.revision)
    return lost
  }

  #lostIn(sample: ExcessSample, since: readonly ExcessSample[], name: string): Quantity {
    let lost = sample.excess.get(name) ?? zeroQuantity
    for (const { usage, revision, createdMs } of this.#arrivals)
      if (revision > sample.revision && createdMs <= sample.wallMs)
        lost = subtractQuantities(lost, usage.get(name) ?? zeroQuantity)
    // A lost charge is part of every later excess, so the smallest later excess is an upper bound. That
    // limits the error if the clocks of two machines differ.
    for (const { excess } of since) {
      const later = excess.get(name) ?? zeroQuantity
      if (later.nano < lost.nano) lost = later
    }
    return lost
  }
}

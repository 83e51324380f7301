/**
 * Makes a create safe to send twice. "The key is absent" holds again after a deletion, so a second sending,
 * or a first that comes late, could bring a deleted object back. A create therefore also writes a fence, an
 * empty key, and happens only if that has not been written since a revision known before the first sending.
 *
 *     /registry/create_fence/<apiserver>/<n>     one for each create under way; used again and again
 */
import type { Compare, Operation } from '../../store/client/store-client.ts'
import { keyBytes } from './keys.ts'

/** To be added to the transaction of a create. */
export interface Fence {
  readonly compare: Compare
  readonly put: Operation
}

export class CreateFences {
  readonly #owner: string
  readonly #free: number[] = []
  #count = 0
  #revision = 0

  /** Two owners of one name are safe, but make each other try again. */
  constructor(owner: string) {
    this.#owner = owner
  }

  /** The store has reached this revision. */
  observe(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Lends a fence that no other create of this owner has. */
  async with<R>(create: (fence: Fence) => Promise<R>): Promise<R> {
    const number = this.#free.pop() ?? (this.#count += 1)
    const key = keyBytes(`/registry/create_fence/${this.#owner}/${number}`)
    try {
      return await create({
        compare: { key, target: 'mod', operator: '<', value: this.#revision + 1 },
        put: { type: 'put', key, value: new Uint8Array() },
      })
    } finally {
      this.#free.push(number)
    }
  }
}

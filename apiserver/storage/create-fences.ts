/**
 * Makes creates safe to retry. A create's precondition, that the key is absent, becomes true again after a
 * delete, so a retried or delayed transaction could resurrect the object. To prevent this, each create also
 * writes an empty fence key, and succeeds only if the fence is unchanged since before the first attempt.
 *
 *     /registry/create_fence/<apiserver>/<n>     one per in-flight create, then reused
 */
import type { Compare, Operation } from '../../store/client/store-client.ts'
import { keyBytes } from './keys.ts'

/** The comparison and write to add to a create transaction. */
export interface Fence {
  readonly compare: Compare
  readonly put: Operation
}

export class CreateFences {
  readonly #owner: string
  readonly #free: number[] = []
  #count = 0
  #revision = 0

  /** Sharing an owner name is safe but causes retries. */
  constructor(owner: string) {
    this.#owner = owner
  }

  /** The highest revision that was observed. */
  get revision(): number {
    return this.#revision
  }

  /** Records a revision that the store is known to have reached. */
  observe(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Runs `create` with exclusive use of one of this owner's fences. */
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

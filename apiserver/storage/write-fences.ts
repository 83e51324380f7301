/**
 * Makes writes safe to resend, and tells whether one whose response was lost took effect. Each write also
 * puts a unique token into a fence key, and succeeds only if that key is unchanged since before the first
 * attempt. See docs/decisions/write-fences.md.
 *
 *     /registry/create_fence/<apiserver>/<n>     one per write in flight, then reused
 */
import type { Compare, KeyValue, TxnOperation } from '../../store/client/store-client.ts'
import { keyBytes, keyText } from './keys.ts'

/** What one write adds to its transaction. */
export interface WriteFence {
  readonly compare: Compare
  /** For the success branch. */
  readonly put: TxnOperation
  /** Overwrites the fence without this write's token, so that no delayed attempt can succeed. */
  readonly cancel: TxnOperation
  /** For the failure branch. */
  readonly read: TxnOperation
  /** Who has written the fence since the write began, given the result of `read`. */
  movedBy(found: KeyValue | undefined): 'nobody' | 'this write' | 'another'
}

const cancelled = keyBytes('cancelled')

export class WriteFences {
  readonly #owner: string
  readonly #startMs: number
  readonly #free: number[] = []
  #fenceCount = 0
  #writeCount = 0
  #revision = 0

  /** `startMs` distinguishes the processes of one owner. Sharing an owner name is safe but causes retries. */
  constructor(owner: string, startMs: number) {
    this.#owner = owner
    this.#startMs = startMs
  }

  /** Records a revision that the store is known to have reached. */
  observe(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Runs `write` with exclusive use of one of this owner's fences. */
  async with<R>(write: (fence: WriteFence) => Promise<R>): Promise<R> {
    const number = this.#free.pop() ?? (this.#fenceCount += 1)
    const key = keyBytes(`/registry/create_fence/${this.#owner}/${number}`)
    const token = `${this.#startMs}/${(this.#writeCount += 1)}`
    const revision = this.#revision
    try {
      return await write({
        compare: { key, target: 'mod', operator: '<', value: revision + 1 },
        put: { type: 'put', key, value: keyBytes(token) },
        cancel: { type: 'put', key, value: cancelled },
        read: { type: 'range', key, limit: 1 },
        movedBy: (found) => {
          if (found === undefined || found.modRevision <= revision) return 'nobody'
          return keyText(found.value) === token ? 'this write' : 'another'
        },
      })
    } finally {
      this.#free.push(number)
    }
  }
}

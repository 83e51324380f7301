/**
 * The keys that the observer's clients write: `/skedia/dashboard/<use>/<start of the run>/<number>`. They
 * sort by age, so one range delete also removes the keys of earlier runs.
 */
import { type StoreClient, StoreError } from '../../store/client/index.ts'

export const encodeKey = (key: string): Uint8Array => new TextEncoder().encode(key)

/** Greater than any sequence number in use. */
export const numberMax = 999_999_999_999

export class ScratchKeys {
  readonly #root: string
  readonly #startedAtMs: number

  constructor(use: string, startedAtMs: number) {
    this.#root = `/skedia/dashboard/${use}/`
    this.#startedAtMs = Math.floor(startedAtMs)
  }

  keyOf(number: number): string {
    return `${this.#root}${this.#startedAtMs}/${String(number).padStart(12, '0')}`
  }

  /** Deletes the keys below `number`. If the store is unavailable, the next sweep deletes them. */
  async sweep(store: StoreClient, number: number, signal?: AbortSignal): Promise<void> {
    const range = { key: encodeKey(this.#root), rangeEnd: encodeKey(this.keyOf(number)) }
    const request = { compare: [], success: [{ type: 'delete' as const, ...range }], failure: [] }
    await unlessUnavailable(store.txn(request, { timeoutMs: 1_000, signal }))
  }
}

/** Undefined if the store is unavailable, which is expected during fault injection. */
export async function unlessUnavailable<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call
  } catch (error) {
    if (error instanceof StoreError) return undefined
    throw error
  }
}

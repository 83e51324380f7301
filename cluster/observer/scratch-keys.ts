/**
 * The keys that the observer's clients write: `/skedia/dashboard/<use>/<start of the run>/<number>`. They
 * sort by age, so one range delete removes old keys together with whatever an earlier run had to leave
 * behind.
 */
import { type StoreClient, StoreError } from '../../store/client/index.ts'

export const encodeKey = (key: string): Uint8Array => new TextEncoder().encode(key)

/** Above every number that is used. */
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

  /** Deletes the keys below `number`. When the store is away, they stay for the next sweep. */
  async sweep(store: StoreClient, number: number, signal?: AbortSignal): Promise<void> {
    const range = { key: encodeKey(this.#root), rangeEnd: encodeKey(this.keyOf(number)) }
    const request = { compare: [], success: [{ type: 'delete' as const, ...range }], failure: [] }
    await unlessAway(store.txn(request, { timeoutMs: 1_000, signal }))
  }
}

/**
 * The store's answer; undefined when it gave none, which is to be expected of a cluster that is being broken.
 */
export async function unlessAway<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call
  } catch (error) {
    if (error instanceof StoreError) return undefined
    throw error
  }
}

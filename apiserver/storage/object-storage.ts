/**
 * Object storage with optimistic concurrency. Each write is one transaction that compares the key's
 * modRevision. A create also compares a fence (see `create-fences.ts`).
 *
 * If a response is lost (`unknown-outcome`), the transaction is resent. The comparison ensures that it
 * applies at most once. If the retry's comparison fails, the key's history shows whether the first attempt
 * succeeded:
 *
 *     the current value is ours              → success
 *     an earlier revision has our value      → success, since overwritten
 *     the complete history lacks our value   → conflict
 *     the history is incomplete              → `OutcomeUnknown`
 */
import { type Clock, sleep } from '../../platform/clock.ts'
import { sometimes } from '../../platform/coverage.ts'
import {
  type KeyValue,
  prefixEnd,
  type StoreClient,
  StoreError,
  type TxnResponse,
} from '../../store/client/store-client.ts'
import { CreateFences, type Fence } from './create-fences.ts'
import { keyBytes } from './keys.ts'
import { type CurrentObjects, readCurrentObjects } from './current-objects.ts'
import { fromStore, StoredObject } from './stored-object.ts'
import type { ValueTransformer } from './value-transformer.ts'

/** The deadline for one write, including retries. */
const writeTimeoutMs = 10_000
const attemptTimeoutMs = 5_000
const pauseMsMin = 5
const pauseMsMax = 200
const historyStepsMax = 16
const fencesMax = 30

/** The write may or may not have been applied. */
export class OutcomeUnknown extends Error {
  readonly code = 'E_OUTCOME_UNKNOWN'
  constructor(attempted: string, cause?: unknown) {
    super(
      `${attempted}: the response was lost and the write may or may not have happened; read before retrying`,
      {
        cause,
      },
    )
    this.name = 'OutcomeUnknown'
  }
}

/** `stale` means that the comparison failed, and `found` is the current object. */
export type WriteResult =
  | {
      readonly outcome: 'written'
      readonly object: StoredObject
      /** Set if the write was recognized by its value, which another writer can have written too. */
      readonly isInferred?: true
    }
  | { readonly outcome: 'stale'; readonly found: StoredObject | undefined }

export type DeleteResult =
  | { readonly outcome: 'deleted'; readonly revision: number }
  | { readonly outcome: 'stale'; readonly found: StoredObject | undefined }

interface Write {
  readonly key: string
  readonly value: Uint8Array
  readonly expectedRevision: number
  readonly lease: string | undefined
}

export interface ListPage {
  readonly objects: readonly StoredObject[]
  readonly revision: number
  readonly more: boolean
  readonly count: number
}

export class ObjectStorage {
  readonly #store: StoreClient
  readonly #clock: Clock
  readonly #fences: CreateFences
  readonly #transformer: ValueTransformer | undefined

  /**
   * @param name identifies this writer, and is stable across restarts
   * @param transformer provides encryption at rest
   */
  constructor(clock: Clock, store: StoreClient, name: string, transformer?: ValueTransformer) {
    this.#fences = new CreateFences(name)
    this.#clock = clock
    this.#store = store
    this.#transformer = transformer
  }

  /** A linearizable read. @throws StoreError */
  async get(key: string): Promise<StoredObject | undefined> {
    const response = await this.#store.range({ key: keyBytes(key), limit: 1 })
    return await this.#read(response.kvs[0])
  }

  /**
   * Reads a page of `prefix`, beginning at `start`. @throws StoreError, `compacted` if the revision is too
   * old
   */
  async list(options: {
    readonly prefix: string
    readonly start?: string | undefined
    readonly limit?: number | undefined
    readonly revision?: number | undefined
  }): Promise<ListPage> {
    const response = await this.#store.range({
      key: keyBytes(`${options.prefix}${options.start ?? ''}`),
      rangeEnd: prefixEnd(keyBytes(options.prefix)),
      ...(options.limit ? { limit: options.limit } : {}),
      ...(options.revision ? { revision: options.revision } : {}),
    })
    const objects = await fromStore(response.kvs, this.#transformer)
    return { objects, revision: response.revision, more: response.more, count: response.count }
  }

  /** Reads all objects under a prefix at the current revision. @throws StoreError */
  present(prefix: string): Promise<CurrentObjects> {
    return readCurrentObjects(this.#store, prefix, { transformer: this.#transformer })
  }

  /**
   * Writes `value` if the key is at `expectedRevision`. Pass 0 to create the key.
   * @throws StoreError; OutcomeUnknown
   */
  async put(key: string, value: Uint8Array, expectedRevision: number, lease?: string): Promise<WriteResult> {
    const write = { key, value, expectedRevision, lease }
    if (expectedRevision !== 0) return await this.#put(write)
    for (let tries = 0; tries < fencesMax; tries += 1) {
      const result = await this.#fences.with((fence) => this.#put(write, fence))
      sometimes(
        'storage: a create is repeated because its fence has moved',
        result.outcome === 'stale' && !result.found,
      )
      // Otherwise only the fence comparison failed, because an earlier process wrote it. Retry at the new
      // revision.
      if (result.outcome === 'written' || result.found) return result
    }
    throw new StoreError(
      'unavailable',
      `cannot create ${key}: another API server has the name and address of this one; give each its own --name`,
    )
  }

  async #put({ key, value, expectedRevision, lease }: Write, fence?: Fence): Promise<WriteResult> {
    const bytes = keyBytes(key)
    // Encrypt only once: retries recognize the write by its bytes, and encryption is randomized.
    const sent = this.#transformer ? await this.#transformer.toStorage(key, value) : value
    // `expectedRevision` may come from a stale cache, and a write that is already known is not this one.
    const afterRevision = Math.max(expectedRevision, this.#fences.revision)
    const { response, hadUnknown } = await this.#attempt(`write of ${key}`, (timeoutMs) =>
      this.#store.txn(
        {
          compare: [
            { key: bytes, operator: '=', target: 'mod', value: expectedRevision },
            ...(fence ? [fence.compare] : []),
          ],
          success: [
            { type: 'put', key: bytes, value: sent, ...(lease ? { lease } : {}) },
            ...(fence ? [fence.put] : []),
          ],
          failure: [{ type: 'range', key: bytes, limit: 1 }],
        },
        { timeoutMs },
      ),
    )
    if (response.succeeded)
      return { outcome: 'written', object: new StoredObject(key, response.revision, value) }
    const found = rangeResult(response)
    if (hadUnknown) {
      sometimes('storage: a write is resolved from history after a lost response')
      const ours = await this.#findOurs({ key, value: sent, afterRevision, found })
      sometimes('storage: a lost write turns out to have been applied', ours !== undefined)
      if (ours !== undefined)
        return { outcome: 'written', object: new StoredObject(key, ours, value), isInferred: true }
    }
    return { outcome: 'stale', found: await this.#read(found) }
  }

  /** Deletes the key if it is at `expectedRevision`. @throws StoreError; OutcomeUnknown */
  async delete(key: string, expectedRevision: number): Promise<DeleteResult> {
    const bytes = keyBytes(key)
    const { response, hadUnknown } = await this.#attempt(`deletion of ${key}`, (timeoutMs) =>
      this.#store.txn(
        {
          compare: [{ key: bytes, operator: '=', target: 'mod', value: expectedRevision }],
          success: [{ type: 'delete', key: bytes }],
          failure: [{ type: 'range', key: bytes, limit: 1 }],
        },
        { timeoutMs },
      ),
    )
    if (response.succeeded) return { outcome: 'deleted', revision: response.revision }
    const found = rangeResult(response)
    const isGone = !found || found.createRevision > expectedRevision
    sometimes('storage: a lost deletion turns out to have been applied', hadUnknown && isGone)
    if (hadUnknown && isGone) return { outcome: 'deleted', revision: response.revision }
    return { outcome: 'stale', found: await this.#read(found) }
  }

  async #read(kv: KeyValue | undefined): Promise<StoredObject | undefined> {
    return kv && (await fromStore([kv], this.#transformer))[0]
  }

  /** Sends a guarded transaction until its outcome is known. */
  async #attempt(
    attempted: string,
    send: (timeoutMs: number) => Promise<TxnResponse>,
  ): Promise<{ response: TxnResponse; hadUnknown: boolean }> {
    const until = this.#clock.monotonicMs() + writeTimeoutMs
    let lost: StoreError | undefined
    let pauseMs = pauseMsMin
    for (;;) {
      const leftMs = until - this.#clock.monotonicMs()
      if (leftMs <= 0) throw new OutcomeUnknown(attempted, lost)
      try {
        const response = await send(Math.min(attemptTimeoutMs, leftMs))
        this.#fences.observe(response.revision)
        return { response, hadUnknown: lost !== undefined }
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
        if (error.code !== 'unknown-outcome') {
          sometimes('storage: a refusal follows a lost response', lost !== undefined)
          if (lost) throw new OutcomeUnknown(attempted, error)
          throw error
        }
        lost = error
        await sleep(this.#clock, pauseMs)
        pauseMs = Math.min(pauseMs * 2, pauseMsMax)
      }
    }
  }

  /**
   * Searches the key's history, from `found` back to `afterRevision`, for the value that was sent. If the
   * key was recreated in between and no match is found, the outcome is unknown.
   * @returns the revision of the matching write
   */
  async #findOurs(write: {
    key: string
    value: Uint8Array
    afterRevision: number
    found: KeyValue | undefined
  }): Promise<number | undefined> {
    let at = write.found
    for (let step = 0; step < historyStepsMax; step += 1) {
      sometimes('storage: the object of a lost write has been deleted', !at)
      if (!at) throw new OutcomeUnknown(`write of ${write.key} (concurrently deleted)`)
      if (at.modRevision <= write.afterRevision) return undefined
      if (equalBytes(at.value, write.value)) return at.modRevision
      if (at.version === 1) throw new OutcomeUnknown(`write of ${write.key} (concurrently recreated)`)
      at = await this.#before(write.key, at.modRevision)
    }
    throw new OutcomeUnknown(`write of ${write.key} (too many writes since)`)
  }

  async #before(key: string, revision: number): Promise<KeyValue | undefined> {
    try {
      const response = await this.#store.range({ key: keyBytes(key), limit: 1, revision: revision - 1 })
      return response.kvs[0]
    } catch (error) {
      // A StoreError would tell the client that nothing was written.
      if (error instanceof StoreError) throw new OutcomeUnknown(`write of ${key} (history unreadable)`, error)
      throw error
    }
  }
}

function rangeResult(response: TxnResponse): KeyValue | undefined {
  const result = response.results[0]
  return result?.type === 'range' ? result.kvs[0] : undefined
}

function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at])
}

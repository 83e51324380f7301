/**
 * Object storage with optimistic concurrency. Each write is one transaction that compares the key's
 * modRevision.
 *
 * If a response is lost (`unknown-outcome`), the transaction is resent. A fence (see `write-fences.ts`)
 * ensures that a put applies at most once, and shows whether an earlier attempt succeeded. A delete has no
 * fence, because a store that is out of space refuses puts.
 */
import type { TermId } from '../../lib/api/coordination/leader-term.ts'
import { assert } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { backoffMs, backoffs, deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import type { Lap } from '../../lib/platform/instrumentation/timeline.ts'
import {
  type KeyValue,
  prefixEnd,
  type StoreClient,
  StoreError,
  type TxnRequest,
  type TxnResponse,
} from '../../store/client/store-client.ts'
import { TermGuard } from '../leadership/term-guard.ts'
import { keyBytes } from './keys.ts'
import { type CurrentObjects, readCurrentObjects } from './current-objects.ts'
import { markerOperations, Parents } from './parents.ts'
import { fromStore, StoredObject } from './stored-object.ts'
import type { ValueTransformer } from './value-transformer.ts'
import { type WriteFence, WriteFences } from './write-fences.ts'

const fencesMax = 30
const marginBytes = 1024
/** Only a value above this size is padded by `marginOf`. A smaller one is far below any usable size limit. */
const largeValueBytes = 256 * 1024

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
  | { readonly outcome: 'written'; readonly object: StoredObject }
  | { readonly outcome: 'stale'; readonly found: StoredObject | undefined }

export type DeleteResult =
  | { readonly outcome: 'deleted'; readonly revision: number }
  | { readonly outcome: 'stale'; readonly found: StoredObject | undefined }

export interface WriteConditions {
  /** A store lease, with which the key expires. */
  readonly lease?: string | undefined
  /** The write applies only while this term lasts. */
  readonly term?: TermId | undefined
  /** The write applies only while these parents admit it. */
  readonly parents?: Parents | undefined
  /**
   * Set if the write sets `deletionTimestamp`. If the object is a parent, the write also puts its terminating
   * marker (see `parents.ts`).
   */
  readonly beginsDeletion?: boolean
  /** The write must leave space below the store's size limit for the fields that a deletion adds. */
  readonly needsMargin?: boolean
  readonly lap?: Lap | undefined
}

interface Write {
  readonly key: string
  readonly value: Uint8Array
  readonly expectedRevision: number
}

export interface ListPage {
  readonly objects: readonly StoredObject[]
  readonly revision: number
  readonly more: boolean
  readonly count: number
}

export class ObjectStorage {
  readonly terms = new TermGuard((key) => this.get(key))
  readonly #store: StoreClient
  readonly #clock: Clock
  readonly #fences: WriteFences
  readonly #transformer: ValueTransformer | undefined

  /**
   * @param name identifies this writer, and is stable across restarts
   * @param transformer provides encryption at rest
   */
  constructor(clock: Clock, store: StoreClient, name: string, transformer?: ValueTransformer) {
    this.#fences = new WriteFences(name, clock.wallMs())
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

  /** Returns an empty set of parents, for one request. */
  parents(): Parents {
    return new Parents({ range: (request) => this.#store.range(request), get: (key) => this.get(key) })
  }

  /** Reads all objects under a prefix at the current revision. @throws StoreError */
  present(prefix: string): Promise<CurrentObjects> {
    return readCurrentObjects(this.#store, prefix, { transformer: this.#transformer })
  }

  /**
   * Writes `value` if the key is at `expectedRevision`. Pass 0 to create the key.
   * @throws StoreError; OutcomeUnknown; TermEnded; the refusal of a parent
   */
  async put(
    key: string,
    value: Uint8Array,
    expectedRevision: number,
    conditions: WriteConditions = {},
  ): Promise<WriteResult> {
    const write = { key, value, expectedRevision }
    for (let tries = 0; tries < fencesMax; tries += 1) {
      const result = await this.#fences.with((fence) => this.#put(write, conditions, fence))
      sometimes('storage: a write is repeated because its fence has moved', result === undefined)
      if (result) return result
      await conditions.parents?.confirm()
    }
    throw new StoreError(
      'unavailable',
      `cannot write ${key}: another API server has the name and address of this one; give each its own --name`,
    )
  }

  /**
   * @returns undefined if the write failed only on the comparison of a parent or of the fence. The fence's
   * comparison can fail after the apiserver has restarted.
   */
  async #put(
    { key, value, expectedRevision }: Write,
    { lease, term, parents, beginsDeletion, needsMargin, lap }: WriteConditions,
    fence: WriteFence,
  ): Promise<WriteResult | undefined> {
    const bytes = keyBytes(key)
    const sent = this.#transformer ? await this.#transformer.toStorage(key, value) : value
    lap?.('encoding')
    const { response, hadUnknown } = await this.#attempt(`write of ${key}`, term, {
      compare: [
        { key: bytes, operator: '=', target: 'mod', value: expectedRevision },
        fence.compare,
        ...(parents?.compares() ?? []),
        ...(needsMargin && sent.length > largeValueBytes ? [marginOf(key)] : []),
      ],
      success: [
        { type: 'put', key: bytes, value: sent, ...(lease ? { lease } : {}) },
        fence.put,
        ...(beginsDeletion ? markerOperations(key, 'put') : []),
      ],
      failure: [{ type: 'range', key: bytes, limit: 1 }, fence.read],
    })
    lap?.('store', response.succeeded ? response.revision : undefined)
    if (response.succeeded)
      return { outcome: 'written', object: new StoredObject(key, response.revision, value) }
    const found = rangeResult(response, 0)
    const foundFence = rangeResult(response, 1)
    const movedBy = hadUnknown ? fence.movedBy(foundFence) : undefined
    sometimes('storage: a lost write turns out to have been applied', movedBy === 'this write')
    if (foundFence && movedBy === 'this write')
      return { outcome: 'written', object: new StoredObject(key, foundFence.modRevision, value) }
    // Another process with the same name may have overwritten this write's token in the fence, so the outcome
    // is unknown. Even an absent object proves nothing, because it may have been created and deleted.
    if (movedBy === 'another' && found?.modRevision !== expectedRevision)
      throw new OutcomeUnknown(`write of ${key}`)
    if ((found?.modRevision ?? 0) === expectedRevision) return undefined
    // A delayed update can never apply, because the revision that it expects does not recur. A delayed create
    // could still apply once the object is deleted, so cancel it through the fence.
    const revision = hadUnknown && expectedRevision === 0 ? await this.#cancel(key, fence) : undefined
    if (revision !== undefined) return { outcome: 'written', object: new StoredObject(key, revision, value) }
    return { outcome: 'stale', found: await this.#read(found) }
  }

  /**
   * Prevents any delayed attempt of a write from succeeding.
   * @returns the revision of an attempt that has succeeded meanwhile
   * @throws OutcomeUnknown
   */
  async #cancel(key: string, fence: WriteFence): Promise<number | undefined> {
    const attempted = `write of ${key}`
    const { response } = await this.#attempt(attempted, undefined, {
      compare: [fence.compare],
      success: [fence.cancel],
      failure: [fence.read],
    }).catch((error: unknown) => {
      throw new OutcomeUnknown(attempted, error)
    })
    if (response.succeeded) return undefined
    const found = rangeResult(response, 0)
    if (fence.movedBy(found) === 'this write') return found?.modRevision
    throw new OutcomeUnknown(attempted)
  }

  /** Deletes the key if it is at `expectedRevision`. @throws StoreError; OutcomeUnknown; TermEnded */
  async delete(key: string, expectedRevision: number, term?: TermId): Promise<DeleteResult> {
    // Revision 0 matches an absent key, which would be reported as deleted.
    assert(expectedRevision > 0, () => `${key} is deleted at revision ${expectedRevision}`)
    const bytes = keyBytes(key)
    const { response, hadUnknown } = await this.#attempt(`deletion of ${key}`, term, {
      compare: [{ key: bytes, operator: '=', target: 'mod', value: expectedRevision }],
      success: [{ type: 'delete', key: bytes }, ...markerOperations(key, 'delete')],
      failure: [{ type: 'range', key: bytes, limit: 1 }],
    })
    if (response.succeeded) return { outcome: 'deleted', revision: response.revision }
    const found = rangeResult(response, 0)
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
    term: TermId | undefined,
    request: TxnRequest,
  ): Promise<{ response: TxnResponse; hadUnknown: boolean }> {
    const startMs = this.#clock.monotonicMs()
    let lost: StoreError | undefined
    for (let retries = 0; ; retries += 1) {
      const slowdown = Math.max(this.#clock.slowdown(), this.#store.slowdown?.() ?? 1)
      const leftMs = startMs + stretchMs(deadlinesMs.request, slowdown) - this.#clock.monotonicMs()
      if (leftMs <= 0) throw new OutcomeUnknown(attempted, lost)
      try {
        const timeoutMs = Math.min(stretchMs(deadlinesMs.call, slowdown), leftMs)
        const send = (txn: TxnRequest): Promise<TxnResponse> => this.#store.txn(txn, { timeoutMs })
        const response = await (term ? this.terms.transact(term, request, send) : send(request))
        this.#fences.observe(response.revision)
        return { response, hadUnknown: lost !== undefined }
      } catch (error) {
        if (!(error instanceof StoreError) || error.code !== 'unknown-outcome') {
          sometimes('storage: a refusal follows a lost response', lost !== undefined)
          if (lost) throw new OutcomeUnknown(attempted, error)
          throw error
        }
        lost = error
        await sleep(this.#clock, backoffMs(backoffs.urgent, retries))
      }
    }
  }
}

function rangeResult(response: TxnResponse, index: number): KeyValue | undefined {
  const result = response.results[index]
  return result?.type === 'range' ? result.kvs[0] : undefined
}

/**
 * Returns a comparison that always holds, and only makes the request larger. Only the store knows its size
 * limit, so this padding is how a write reserves space below that limit.
 */
function marginOf(key: string) {
  return {
    key: keyBytes(`${key}/${'%'.repeat(marginBytes)}`),
    operator: '=',
    target: 'mod',
    value: 0,
  } as const
}

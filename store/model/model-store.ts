/**
 * A stand-in for the store below an apiserver: the history of each key, with the semantics of `key-space.ts`.
 * Leases never expire. `harness/sim/layers/api/model-store.test.ts` holds it to the real store.
 */
import {
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type KeyEvent,
  type WatchRequest,
} from '../client/store-client.ts'
import {
  containsOf,
  everyCompare,
  everyOperation,
  executeModelTxn,
  type KeySpace,
  type LiveKeys,
  readModelRange,
  refusalsOf,
  type KeySpan,
  binaryTextOf,
} from './key-space.ts'

interface Change {
  readonly revision: number
  readonly key: string
  readonly event: KeyEvent
}

export class ModelStore {
  readonly changes: Change[] = []
  readonly listeners = new Set<(change: Change) => void>()
  readonly #histories = new Map<string, Change[]>()
  #revision = 1
  #compactRevision = 0
  #leaseCount = 0

  get revision(): number {
    return this.#revision
  }

  get compactRevision(): number {
    return this.#compactRevision
  }

  /** @throws StoreError */
  range(request: RangeRequest): RangeResponse {
    if (request.revision) this.#checkReadable(request.revision)
    const keys = this.#keysAt(request.revision || this.#revision, [request])
    return { revision: this.#revision, ...readModelRange(keys, request) }
  }

  /** @throws StoreError */
  txn(request: TxnRequest): TxnResponse {
    const spans = [...everyCompare(request), ...everyOperation(request).filter((each) => each.type !== 'txn')]
    const space: KeySpace = {
      revision: this.#revision,
      compactRevision: this.#compactRevision,
      keysAt: (at) => this.#keysAt(at, spans),
      hasLease: () => true,
    }
    const [refusal] = refusalsOf(space, request)
    if (refusal) throw new StoreError(refusal, 'the transaction was refused')
    const { response, events } = executeModelTxn(space, request)
    this.load(
      events.map(({ type, kv }) => ({
        revision: kv.modRevision,
        key: binaryTextOf(kv.key),
        event: { type, kv },
      })),
    )
    return response
  }

  /** @throws StoreError */
  compact(revision: number): void {
    this.#checkReadable(revision)
    if (revision === this.#compactRevision) throw this.#compacted()
    this.#compactRevision = revision
  }

  grantLease(): string {
    this.#leaseCount += 1
    return this.#leaseCount.toString(16).padStart(16, '0')
  }

  /** The events of a watch after `revision`. @throws StoreError `compacted` */
  eventsAfter(request: WatchRequest, revision: number): KeyEvent[] {
    if (revision + 1 < this.#compactRevision) throw this.#compacted()
    const matches = containsOf(request)
    const changes = this.changes.slice(
      this.changes.findLastIndex((change) => change.revision <= revision) + 1,
    )
    return changes
      .filter(({ key }) => matches(key))
      .map(({ key, event, revision: at }) => {
        const prevKv = request.prevKv && at > this.#compactRevision ? this.#get(key, at - 1) : undefined
        return prevKv ? { ...event, prevKv } : event
      })
  }

  /** Appends changes, which may be those of another store. */
  load(changes: readonly Change[]): void {
    for (const change of changes) {
      const history = this.#histories.get(change.key) ?? []
      this.#histories.set(change.key, history)
      history.push(change)
      this.changes.push(change)
      this.#revision = change.revision
      for (const listener of this.listeners) listener(change)
    }
  }

  #compacted(): StoreError {
    return new StoreError('compacted', 'the revision has been compacted', { revision: this.#compactRevision })
  }

  #get(key: string, at: number): KeyValue | undefined {
    const event = this.#histories.get(key)?.findLast(({ revision }) => revision <= at)?.event
    return event?.type === 'put' ? event.kv : undefined
  }

  #checkReadable(revision: number): void {
    if (revision > this.#revision)
      throw new StoreError('future-revision', `revision ${revision} is in the future`)
    if (revision < this.#compactRevision) throw this.#compacted()
  }

  /**
   * Returns the keys in `spans` at a revision. The other keys are omitted, so that a write need not copy the
   * whole store.
   */
  #keysAt(revision: number, spans: readonly KeySpan[]): LiveKeys {
    const keys = new Map<string, KeyValue>()
    for (const span of spans)
      for (const key of span.rangeEnd
        ? [...this.#histories.keys()].filter(containsOf(span))
        : [binaryTextOf(span.key)]) {
        const kv = this.#get(key, revision)
        if (kv) keys.set(key, kv)
      }
    return keys
  }
}

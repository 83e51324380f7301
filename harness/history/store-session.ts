/** Sends a history's requests to a `StoreClient` under one prefix, and converts the responses. */
import { unreachable } from '../../lib/platform/assert.ts'
import {
  type StoreCallOptions,
  type Compare,
  type KeyValue,
  type TxnOperation,
  type OperationResult,
  prefixEnd,
  type RangeRequest,
  type StoreClient,
  type Watch,
  type KeyEvent,
} from '../../store/client/index.ts'
import type {
  OkOutcome,
  KeyChange,
  KeyEntry,
  Get,
  TransactionGuard,
  KeySelector,
  HistoryRequest,
  TransactionStep,
  Transaction,
} from './history.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const done: OkOutcome = { type: 'ok', revision: 0, succeeded: true, results: [] }

export class StoreSession {
  /** The client's name in the history. */
  readonly name: string
  readonly #client: StoreClient
  readonly #prefix: string

  constructor(client: StoreClient, options: { readonly name: string; readonly prefix: string }) {
    this.name = options.name
    this.#client = client
    this.#prefix = options.prefix
  }

  /** @throws StoreError */
  async send(request: HistoryRequest, options: StoreCallOptions): Promise<OkOutcome> {
    switch (request.type) {
      case 'txn':
        return this.#transact(request, options)
      case 'local-read':
        return this.#read(
          { ...this.#range(request.get), serializable: true, revision: request.revision },
          options,
        )
      case 'grant':
        return { ...done, lease: await this.#client.leaseGrant(request.ttlSeconds, options) }
      case 'revoke':
        await this.#client.leaseRevoke(request.lease, options)
        return done
      case 'compact':
        await this.#client.compact(request.revision, options)
        return done
      default:
        return unreachable(request)
    }
  }

  watch(keys: KeySelector, startRevision: number): Watch {
    return this.#client.watch({ ...this.#span(keys), startRevision, prevKv: true, progressNotify: true })
  }

  changeOf({ type, kv, prevKv }: KeyEvent): KeyChange {
    const entry = this.#entry(kv)
    const previous = prevKv && this.#entry(prevKv)
    return { revision: kv.modRevision, key: entry.key, entry: type === 'put' ? entry : undefined, previous }
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  async #transact({ guards, success, failure }: Transaction, options: StoreCallOptions): Promise<OkOutcome> {
    const [first] = success
    if (guards.length === 0 && success.length === 1 && first?.type === 'get')
      return this.#read(this.#range(first), options)
    const request = {
      compare: guards.map((guard) => this.#compare(guard)),
      success: success.map((step) => this.#operation(step)),
      failure: failure.map((step) => this.#operation(step)),
    }
    const { revision, succeeded, results } = await this.#client.txn(request, options)
    return {
      type: 'ok',
      revision,
      succeeded,
      results: results.map((result) => keyValuesOf(result).map((kv) => this.#entry(kv))),
    }
  }

  async #read(request: RangeRequest, options: StoreCallOptions): Promise<OkOutcome> {
    const { revision, kvs, count, more } = await this.#client.range(request, options)
    return {
      type: 'ok',
      revision,
      succeeded: true,
      results: [kvs.map((kv) => this.#entry(kv))],
      page: { count, more },
    }
  }

  #span({ key, isPrefix }: KeySelector): { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array } {
    const start = encoder.encode(this.#prefix + key)
    return isPrefix ? { key: start, rangeEnd: prefixEnd(start) } : { key: start }
  }

  #range(get: Get): RangeRequest {
    return { ...this.#span(get), limit: get.limit }
  }

  #compare(guard: TransactionGuard): Compare {
    const { key } = this.#span(guard)
    return 'value' in guard
      ? { key, operator: '=', target: 'value', value: encoder.encode(guard.value) }
      : { key, operator: '=', target: 'mod', value: guard.modRevision }
  }

  #operation(step: TransactionStep): TxnOperation {
    if (step.type === 'get') return { type: 'range', ...this.#range(step) }
    if (step.type === 'delete') return { type: 'delete', ...this.#span(step), prevKv: true }
    const { key } = this.#span(step)
    return { type: 'put', key, value: encoder.encode(step.value), lease: step.lease, prevKv: !step.isBlind }
  }

  #entry({ key, value, createRevision, modRevision, version, lease }: KeyValue): KeyEntry {
    const name = decoder.decode(key).slice(this.#prefix.length)
    return { key: name, value: decoder.decode(value), createRevision, modRevision, version, lease }
  }
}

function keyValuesOf(result: OperationResult): readonly KeyValue[] {
  switch (result.type) {
    case 'put':
      return result.prevKv ? [result.prevKv] : []
    case 'delete':
      return result.prevKvs
    case 'range':
      return result.kvs
    case 'txn':
      return result.results.flatMap(keyValuesOf)
    default:
      return unreachable(result)
  }
}

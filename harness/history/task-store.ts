/**
 * The store's client for a user's task. The client takes strings, and records each request for the report.
 */
import { trusted } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { showValue } from '../../lib/platform/encoding/show-value.ts'
import {
  type StoreCallOptions,
  type Compare,
  type TxnOperation,
  type OperationResult,
  type RangeRequest,
  type RangeResponse,
  type StoreClient,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchRequest,
} from '../../store/client/store-client.ts'
import type { TracedCall } from '../../lib/trace/trace.ts'
import { uncertain } from './recorder.ts'

type Text = string | Uint8Array
/** A request whose keys and values may also be strings. */
type WithText<T> = T extends Uint8Array ? Text : T extends object ? { [K in keyof T]: WithText<T[K]> } : T

/** Strings are encoded as UTF-8. Every request can fail with a `StoreError`. */
export interface TaskStore extends StoreClient {
  /** A linearizable read. Undefined if the key does not exist. */
  get(key: Text, options?: StoreCallOptions): Promise<string | undefined>
  put(key: Text, value: Text, options?: StoreCallOptions): Promise<void>
  /** Returns whether the key existed. */
  delete(key: Text, options?: StoreCallOptions): Promise<boolean>
  range(request: WithText<RangeRequest>, options?: StoreCallOptions): Promise<RangeResponse>
  txn(request: WithText<TxnRequest>, options?: StoreCallOptions): Promise<TxnResponse>
  watch(request: WithText<WatchRequest>): Watch
}

const textLengthMax = 400

/** Appends to `calls`. A request in flight is listed without a return. */
export function taskStore(client: StoreClient, clock: Clock, calls: TracedCall[]): TaskStore {
  const record = recorderOf(clock, calls)
  const range: TaskStore['range'] = async (given, options) => {
    const request = trusted<RangeRequest>(encoded(given))
    return record(
      operationText({ ...request, type: 'range' }),
      false,
      () => client.range(request, options),
      (response) => `ok ${resultText({ ...response, type: 'range' })}`,
    )
  }
  const txn: TaskStore['txn'] = async (given, options) => {
    const request = trusted<TxnRequest>(encoded(given))
    const isWrite = [...request.success, ...request.failure].some(({ type }) => type !== 'range')
    return record(
      operationText({ type: 'txn', request }),
      isWrite,
      () => client.txn(request, options),
      (response) => `${resultText({ ...response, type: 'txn' })} at revision ${response.revision}`,
    )
  }
  const write = (operation: WithText<TxnOperation>, options?: StoreCallOptions) =>
    txn({ compare: [], success: [operation], failure: [] }, options)
  return {
    range,
    txn,
    get: async (key, options) => (await range({ key }, options)).kvs.map(({ value }) => decoded(value))[0],
    put: async (key, value, options) => {
      await write({ type: 'put', key, value }, options)
    },
    delete: async (key, options) =>
      (await write({ type: 'delete', key }, options)).results.some(
        (result) => result.type === 'delete' && result.deleted > 0,
      ),
    watch: (request) => client.watch(trusted(encoded(request))),
    leaseGrant: (ttlSeconds, options) =>
      record(
        `grant a lease of ${ttlSeconds} s`,
        true,
        () => client.leaseGrant(ttlSeconds, options),
        (id) => `ok ${id}`,
      ),
    leaseRevoke: (lease, options) =>
      record(`revoke lease ${lease}`, true, () => client.leaseRevoke(lease, options)),
    compact: (revision, options) =>
      record(`compact revision ${revision}`, true, () => client.compact(revision, options)),
    status: (options) => client.status(options),
    close: () => client.close(),
    slowdown: client.slowdown?.bind(client),
    hasLeader: client.hasLeader?.bind(client),
    isConnected: client.isConnected?.bind(client),
  }
}

function recorderOf(clock: Clock, calls: TracedCall[]) {
  return async <T>(
    request: string,
    isWrite: boolean,
    send: () => Promise<T>,
    show: (response: T) => string = () => 'ok',
  ): Promise<T> => {
    const call = { client: 'task', callMs: clock.monotonicMs(), isWrite }
    const textOf = (response: string): string => [request, response].map(shortened).join(' → ')
    const index = calls.push({ ...call, outcome: 'unknown', text: textOf('unknown (pending)') }) - 1
    try {
      const response = await send()
      calls[index] = { ...call, returnMs: clock.monotonicMs(), outcome: 'ok', text: textOf(show(response)) }
      return response
    } catch (error) {
      const code = error instanceof StoreError ? error.code : undefined
      const outcome = isWrite && code && uncertain.has(code) ? 'unknown' : 'failed'
      calls[index] = {
        ...call,
        returnMs: clock.monotonicMs(),
        outcome,
        text: textOf(`${outcome} (${code ?? messageOf(error)})`),
      }
      throw error
    }
  }
}

/** Replaces the strings among the keys and values of a request with bytes. @throws TypeError */
function encoded(request: unknown): unknown {
  if (Array.isArray(request)) return request.map(encoded)
  if (typeof request !== 'object' || request === null) return request
  const hasBytesValue = !('target' in request) || request.target === 'value'
  const fields = Object.entries(request).map(([name, value]) => {
    const isBytes =
      name === 'key' || (name === 'rangeEnd' && value !== undefined) || (name === 'value' && hasBytesValue)
    if (ArrayBuffer.isView(value)) return [name, value]
    if (!isBytes) return [name, encoded(value)]
    if (typeof value === 'string') return [name, new TextEncoder().encode(value)]
    throw new TypeError(`${name} must be a string or a Uint8Array, found ${showValue(value)}`)
  })
  return Object.fromEntries(fields)
}

function operationText(operation: TxnOperation): string {
  if (operation.type === 'put') return `put ${decoded(operation.key)}=${decoded(operation.value)}`
  if (operation.type !== 'txn') {
    const verb = operation.type === 'delete' ? 'delete' : operation.serializable ? 'local get' : 'get'
    return `${verb} ${decoded(operation.key)}${operation.rangeEnd ? ` to ${decoded(operation.rangeEnd)}` : ''}`
  }
  const { compare, success, failure } = operation.request
  const then = success.map(operationText).join(', ') || 'nothing'
  const otherwise = failure.map(operationText).join(', ') || 'nothing'
  return compare.length === 0
    ? then
    : `if ${compare.map(compareText).join(' and ')} then ${then} else ${otherwise}`
}

function compareText({ key, target, operator, value }: Compare): string {
  return `${target}(${decoded(key)}) ${operator} ${typeof value === 'object' ? decoded(value) : value}`
}

function resultText(result: OperationResult): string {
  if (result.type === 'txn')
    return [result.succeeded ? 'ok' : 'else', ...result.results.map(resultText)].filter(Boolean).join(' ')
  if (result.type !== 'range') return result.type === 'delete' ? `(${result.deleted} deleted)` : ''
  return `[${result.kvs.map(({ key, value, modRevision }) => `${decoded(key)}=${decoded(value)}@${modRevision}`).join(' ')}]`
}

function decoded(bytes: Uint8Array): string {
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)
}

function shortened(text: string): string {
  return text.length > textLengthMax ? `${text.slice(0, textLengthMax)}…` : text
}

/**
 * Generates load over etcd's v3 gRPC API. All servers are driven by the platform's own channel, which uses a
 * seventh of the CPU time of node:http2. Requests go to the first responsive endpoint and fail over to the
 * next.
 */
import type { GrpcChannel, GrpcClientStream } from '../../../lib/platform/grpc.ts'
import { createNodeNetwork } from '../../../lib/platform/node/network/index.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import { PutRequest, EtcdRangeRequest, EtcdTxnRequest } from '../../../store/etcd-protocol/kv.ts'
import { EtcdWatchRequest } from '../../../store/etcd-protocol/watch.ts'
import { bytesFields, numberField } from './reply-fields.ts'
import type { BenchDriver, KeyedValue } from './subject.ts'

const toBytes = (text: string): Uint8Array => Buffer.from(text, 'latin1')
const messageBytesMax = 1024 * 1024 * 1024
const connectTimeoutMs = 5_000
const watchesPerStream = 100
/** After this timeout the next endpoint is tried. */
const requestTimeoutMs = 150

const network = createNodeNetwork((error) => {
  throw error
})

export class GrpcDriver implements BenchDriver {
  readonly protocol = 'gRPC'
  /** Hosts and ports, the preferred one first. */
  readonly #endpoints: readonly { readonly host: string; readonly port: number }[]
  #current = 0
  #channel: GrpcChannel
  #watchStreams: { readonly stream: GrpcClientStream; count: number; readonly waiting: (() => void)[] }[] = []
  readonly #watchers = new Map<GrpcClientStream, Map<number, () => void>>()

  /** `endpoints`: URLs, the preferred one first. */
  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints.map((url) => ({
      host: new URL(url).hostname,
      port: Number(new URL(url).port),
    }))
    this.#channel = this.#dial()
  }

  #dial(): GrpcChannel {
    const address = this.#endpoints[this.#current % this.#endpoints.length]
    if (address === undefined) throw new Error('no endpoint is given')
    return network.grpcChannel({ address, connectTimeoutMs, messageBytesMax })
  }

  /** Switches to the next endpoint if `call` fails or takes too long. */
  async orNext(call: Promise<void>): Promise<void> {
    await untilAborted(call, AbortSignal.timeout(requestTimeoutMs)).catch((error: unknown) => {
      this.#channel.close()
      this.#current += 1
      this.#channel = this.#dial()
      throw error
    })
  }

  /** @throws GrpcError for an error status or a lost connection */
  unary(path: string, message: Uint8Array): Promise<Uint8Array> {
    return this.#channel.unary(path, message)
  }

  async put(key: string, value: Uint8Array): Promise<void> {
    await this.unary('/etcdserverpb.KV/Put', PutRequest.encode({ key: toBytes(key), value }))
  }

  async putMany(puts: readonly KeyedValue[]): Promise<void> {
    const requests = puts.map(({ key, value }) => ({ requestPut: { key: toBytes(key), value } }))
    await this.unary('/etcdserverpb.KV/Txn', EtcdTxnRequest.encode({ success: requests }))
  }

  async update(key: string, value: Uint8Array, modRevision: number): Promise<number> {
    const response = await this.unary('/etcdserverpb.KV/Txn', updateRequest(toBytes(key), value, modRevision))
    if (numberField(response, 2) === 1) return numberField(bytesFields(response, 1)[0] ?? response, 3)
    const range = bytesFields(bytesFields(response, 3)[0] ?? response, 1)[0]
    const keyValue = range === undefined ? undefined : bytesFields(range, 2)[0]
    return keyValue === undefined ? 0 : numberField(keyValue, 3)
  }

  async get(key: string, isSerializable: boolean): Promise<void> {
    const response = await this.unary(
      '/etcdserverpb.KV/Range',
      EtcdRangeRequest.encode({ key: toBytes(key), serializable: isSerializable }),
    )
    if (bytesFields(response, 2).length !== 1) throw new Error(`${key} was not found`)
  }

  async list(prefix: string, from: string, limit: number): Promise<number> {
    const rangeEnd = Buffer.from(prefix)
    rangeEnd[rangeEnd.length - 1] = (rangeEnd[rangeEnd.length - 1] ?? 0) + 1
    const request = EtcdRangeRequest.encode({ key: toBytes(from), rangeEnd, limit })
    const response = await this.unary('/etcdserverpb.KV/Range', request)
    return bytesFields(response, 2).length
  }

  watch(key: string, onEvent: () => void): Promise<void> {
    let slot = this.#watchStreams.at(-1)
    if (slot === undefined || slot.count >= watchesPerStream) {
      slot = this.#openWatchStream()
      this.#watchStreams.push(slot)
    }
    const { stream, waiting } = slot
    const watchers = this.#watchers.get(stream) ?? new Map<number, () => void>()
    this.#watchers.set(stream, watchers)
    // Watch ids are assigned sequentially from 0.
    watchers.set(slot.count, onEvent)
    slot.count += 1
    return new Promise((resolve) => {
      waiting.push(resolve)
      stream.send(EtcdWatchRequest.encode({ createRequest: { key: toBytes(key) } }))
    })
  }

  #openWatchStream() {
    const stream = this.#channel.stream('/etcdserverpb.Watch/Watch')
    const waiting: (() => void)[] = []
    stream.onMessage = (message) => {
      if (numberField(message, 3) === 1) {
        waiting.shift()?.()
        return
      }
      const onEvent = this.#watchers.get(stream)?.get(numberField(message, 2))
      for (const _event of bytesFields(message, 11)) onEvent?.()
    }
    return { stream, count: 0, waiting }
  }

  close(): Promise<void> {
    for (const { stream } of this.#watchStreams) stream.cancel()
    this.#watchStreams = []
    this.#channel.close()
    return Promise.resolve()
  }
}

/** Kubernetes' update: put if the modRevision is unchanged, otherwise read. */
function updateRequest(key: Uint8Array, value: Uint8Array, modRevision: number): Uint8Array {
  return EtcdTxnRequest.encode({
    compare: [{ key, target: 'MOD', result: 'EQUAL', modRevision }],
    success: [{ requestPut: { key, value } }],
    failure: [{ requestRange: { key } }],
  })
}

/**
 * Serves etcd's API as JSON over HTTP (`POST /v3/kv/range` and so on) using the gRPC handlers. The mapping
 * follows grpc-gateway: bytes are base64, 64-bit integers are strings, and zero values are omitted. A stream
 * reads concatenated JSON values and writes one line per response.
 *
 * Source: grpc-gateway v1 `runtime`, as used by etcd 3.4, including its errors, headers and leniency.
 */
import { type GrpcHandler, grpcCodes, type GrpcStatus } from '../../../lib/platform/grpc.ts'
import {
  type ByteSource,
  type HttpRequest,
  type HttpResponse,
  NetworkError,
} from '../../../lib/platform/network.ts'
import { type EtcdMethod, etcdMethods } from '../../etcd-protocol/methods.ts'
import { ProtoError } from '../../../lib/platform/encoding/protobuf/reader.ts'
import { type GatewayResponse, GatewayCall } from './gateway-call.ts'
import { JsonBodyError, JsonValues } from './json-values.ts'

/** Allowance for JSON being larger than protobuf: base64 adds a third, and names and escapes add more. */
const jsonPerMessage = 2

/**
 * Larger range responses are rejected, because converting them to JSON could outlast an election timeout.
 * Other methods are exempt: they may have written data, so the client must get their response.
 */
const rangeBytesMax = 4 * 1024 * 1024

const httpStatuses: Readonly<Record<number, number>> = {
  [grpcCodes.ok]: 200,
  [grpcCodes.cancelled]: 408,
  [grpcCodes.invalidArgument]: 400,
  [grpcCodes.deadlineExceeded]: 504,
  [grpcCodes.notFound]: 404,
  [grpcCodes.alreadyExists]: 409,
  [grpcCodes.permissionDenied]: 403,
  [grpcCodes.unauthenticated]: 401,
  [grpcCodes.resourceExhausted]: 429,
  [grpcCodes.failedPrecondition]: 412,
  [grpcCodes.aborted]: 409,
  [grpcCodes.outOfRange]: 400,
  [grpcCodes.unimplemented]: 501,
  [grpcCodes.unavailable]: 503,
}

const statusTexts: Readonly<Record<number, string>> = {
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  408: 'Request Timeout',
  409: 'Conflict',
  412: 'Precondition Failed',
  429: 'Too Many Requests',
  500: 'Internal Server Error',
  501: 'Not Implemented',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
}

const json = { 'content-type': 'application/json' }
const responded = { ...json, 'grpc-metadata-content-type': 'application/grpc' }
const text = { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' }

const methods: ReadonlyMap<string, EtcdMethod> = new Map(
  [...etcdMethods.values()].flatMap((method) => method.http.map((path) => [path, method] as const)),
)

function statusOf(code: number): number {
  return httpStatuses[code] ?? 500
}

function refused(code: number, message: string): HttpResponse {
  return { status: statusOf(code), headers: json, body: JSON.stringify({ error: message, message, code }) }
}

/** Serves paths below `/v3/`, and below its older name `/v3beta/`. */
export function createGateway(options: {
  readonly grpc: GrpcHandler
  readonly messageBytesMax: number
}): (request: HttpRequest) => Promise<HttpResponse> {
  const bytesMax = options.messageBytesMax * jsonPerMessage
  return async (request) => {
    const method = methods.get(request.url.split('?')[0]?.replace(/^\/v3beta\//, '/v3/') ?? '')
    if (method === undefined) return { status: 404, headers: text, body: 'Not Found\n' }
    if (request.method !== 'POST') return { status: 405, headers: text, body: 'Method Not Allowed\n' }
    const call = new GatewayCall({
      path: method.path,
      metadata: metadataOf(request.headers),
      remote: request.remote,
    })
    if (request.signal.aborted) call.cancel()
    else request.signal.addEventListener('abort', () => call.cancel(), { once: true })
    const body = new Body(request.body, bytesMax)
    return method.streams === 'both'
      ? bidirectional({ method, call, body, grpc: options.grpc })
      : oneRequest({ method, call, body, grpc: options.grpc })
  }
}

/** Maps the `Authorization` and `Grpc-Metadata-*` headers to gRPC metadata, as etcd's gateway does. */
function metadataOf(headers: HttpRequest['headers']): Readonly<Record<string, string>> {
  const metadata: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers)) {
    if (name === 'authorization') metadata['authorization'] = value
    else if (name.startsWith('grpc-metadata-')) metadata[name.slice('grpc-metadata-'.length)] = value
  }
  return metadata
}

/** Reads JSON values from a request body, with a size limit. */
class Body {
  readonly #source: ByteSource
  readonly #bytesMax: number
  readonly #values = new JsonValues()
  #ready: unknown[] = []
  #bytes = 0
  #hasEnded = false

  constructor(source: ByteSource, bytesMax: number) {
    this.#source = source
    this.#bytesMax = bytesMax
  }

  /** Returns the next value, or undefined at the end. @throws JsonBodyError, or NetworkError on disconnect */
  async next(): Promise<{ readonly value: unknown } | undefined> {
    while (this.#ready.length === 0 && !this.#hasEnded) {
      const chunk = await this.#source.read()
      this.#bytes += chunk?.length ?? 0
      if (this.#bytes > this.#bytesMax) throw new BodyTooLarge(this.#bytes, this.#bytesMax)
      this.#hasEnded = chunk === undefined
      this.#ready = [...this.#values.read(chunk)]
    }
    return this.#ready.length === 0 ? undefined : { value: this.#ready.shift() }
  }

  /** Resets the byte count. The limit applies to each message, not to the whole stream. */
  resetSize(): void {
    this.#bytes = 0
  }

  cancel(): void {
    this.#source.cancel()
  }
}

class BodyTooLarge extends Error {
  constructor(bytes: number, bytesMax: number) {
    super(`grpc: received message larger than max (${bytes} vs. ${bytesMax})`)
    this.name = 'BodyTooLarge'
  }
}

/** Converts a failure to read the request to a response. Rethrows other errors. */
function refusalOf(error: unknown, codeOfJson: number): HttpResponse {
  if (error instanceof NetworkError) return refused(grpcCodes.cancelled, error.message)
  if (error instanceof BodyTooLarge) return refused(grpcCodes.resourceExhausted, error.message)
  if (error instanceof JsonBodyError || error instanceof ProtoError) return refused(codeOfJson, error.message)
  throw error
}

interface Exchange {
  readonly method: EtcdMethod
  readonly call: GatewayCall
  readonly body: Body
  readonly grpc: GrpcHandler
}

/** Handles a method with one request and one or more responses. Trailing data in the body is ignored. */
async function oneRequest({ method, call, body, grpc }: Exchange): Promise<HttpResponse> {
  let message: Uint8Array
  try {
    const first = await body.next()
    message = method.request.bytesFromJson(first === undefined ? {} : first.value)
  } catch (error) {
    return refusalOf(error, grpcCodes.invalidArgument)
  }
  call.start(grpc)
  call.onMessage(message)
  call.onEnd()
  return method.streams === 'none' ? unaryResponse(method, call) : streamResponse(method, call)
}

async function bidirectional({ method, call, body, grpc }: Exchange): Promise<HttpResponse> {
  let first: Uint8Array | undefined
  try {
    const found = await body.next()
    first = found === undefined ? undefined : method.request.bytesFromJson(found.value)
  } catch (error) {
    return refusalOf(error, grpcCodes.unknown)
  }
  call.start(grpc)
  if (first !== undefined) call.onMessage(first)
  const feed = async () => {
    for (;;) {
      body.resetSize()
      const next = await body.next()
      if (next === undefined) break
      call.onMessage(method.request.bytesFromJson(next.value))
    }
    call.onEnd()
  }
  // Cancel the call if the client disconnects or sends a malformed message.
  feed().catch(() => call.cancel())
  return streamResponse(method, call)
}

async function unaryResponse(method: EtcdMethod, call: GatewayCall): Promise<HttpResponse> {
  let message: Uint8Array | undefined
  for (;;) {
    const response = await call.next()
    if (response === undefined) return refused(grpcCodes.cancelled, 'context canceled')
    if (response.kind === 'message') message ??= response.message
    else if (response.status.code !== grpcCodes.ok || message === undefined)
      return refused(response.status.code, response.status.message)
    else if (method.path === '/etcdserverpb.KV/Range' && message.length > rangeBytesMax)
      return rangeTooLarge(message.length)
    else
      return { status: 200, headers: responded, body: JSON.stringify(method.response.jsonFromBytes(message)) }
  }
}

function rangeTooLarge(bytes: number): HttpResponse {
  const text = `the range has ${bytes} bytes, but the JSON gateway returns at most ${rangeBytesMax}; set a limit or use gRPC`
  return refused(grpcCodes.resourceExhausted, `etcdserver: ${text}`)
}

/** Delays the HTTP headers until the first message, so that an immediate error becomes the whole response. */
async function streamResponse(method: EtcdMethod, call: GatewayCall): Promise<HttpResponse> {
  const first = await call.next()
  if (first === undefined) return refused(grpcCodes.cancelled, 'context canceled')
  if (first.kind === 'end' && first.status.code !== grpcCodes.ok)
    return refused(first.status.code, first.status.message)
  return { status: 200, headers: responded, body: linesOf(method, call, first) }
}

function linesOf(method: EtcdMethod, call: GatewayCall, first: GatewayResponse): ByteSource {
  const encoder = new TextEncoder()
  let pending: GatewayResponse | undefined = first
  let hasEnded = false
  return {
    read: async () => {
      if (hasEnded) return undefined
      const response = pending ?? (await call.next())
      pending = undefined
      hasEnded = response === undefined || response.kind === 'end'
      if (response === undefined) return undefined
      if (response.kind === 'message')
        return encoder.encode(
          `${JSON.stringify({ result: method.response.jsonFromBytes(response.message) })}\n`,
        )
      return response.status.code === grpcCodes.ok ? undefined : encoder.encode(errorLine(response.status))
    },
    cancel: () => call.cancel(),
  }
}

function errorLine({ code, message }: GrpcStatus): string {
  const status = statusOf(code)
  const error = { grpc_code: code, http_code: status, message, http_status: statusTexts[status] ?? '' }
  return `${JSON.stringify({ error })}\n`
}

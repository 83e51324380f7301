/** An HTTP request over an HTTP/2 stream, for the same handler that serves HTTP/1.1. */
import {
  type Address,
  type ByteSource,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  NetworkError,
  type PeerIdentity,
} from '../../network.ts'
import { PullSource } from '../../async/pull-source.ts'
import { headerFieldOf, metadataOf } from './grpc-message.ts'
import { type HeaderField, literalField } from './hpack.ts'
import { http2ErrorCodes } from './protocol.ts'
import type { Http2Stream, StreamHandler, StreamReset } from './stream.ts'

/** Connection-specific headers, which HTTP/2 forbids (RFC 9113, 8.2.2). */
const connectionFields = new Set([
  'connection',
  'keep-alive',
  'transfer-encoding',
  'upgrade',
  'proxy-connection',
])

export class HttpExchange implements StreamHandler {
  readonly #stream: Http2Stream
  readonly #request: HttpRequest
  readonly #handler: HttpHandler
  readonly #onError: (error: unknown) => void
  readonly #shutDown: () => void
  readonly #controller = new AbortController()
  readonly #body: PullSource
  #responseBody: ByteSource | undefined
  #wake: (() => void) | undefined

  constructor(
    stream: Http2Stream,
    fields: readonly string[],
    context: {
      readonly peer: PeerIdentity | undefined
      readonly peerError: string | undefined
      readonly remote: Address
      readonly http: HttpHandler
      readonly onError: (error: unknown) => void
    },
    shutDown: () => void,
  ) {
    this.#shutDown = shutDown
    stream.isAutoConsumed = false
    this.#stream = stream
    this.#handler = context.http
    this.#onError = context.onError
    this.#body = new PullSource({ onRead: (bytes) => stream.consume(bytes) })
    const authority = headerFieldOf(fields, ':authority')
    const metadata = metadataOf(fields)
    this.#request = {
      method: headerFieldOf(fields, ':method') ?? 'GET',
      url: headerFieldOf(fields, ':path') ?? '/',
      headers: authority === undefined ? metadata : { host: authority, ...metadata },
      repeated: repeatedOf(fields, metadata),
      body: this.#body,
      peer: context.peer,
      peerError: context.peerError,
      remote: context.remote,
      signal: this.#controller.signal,
    }
  }

  start(isEnd: boolean): void {
    if (isEnd) this.#body.finish()
    this.#respond().catch((error: unknown) => {
      this.#onError(error)
      this.#stream.reset(http2ErrorCodes.internalError)
    })
  }

  onFields(_fields: readonly string[], isEnd: boolean): void {
    if (isEnd) this.#body.finish()
  }

  onData(bytes: Uint8Array, isEnd: boolean): void {
    if (bytes.length > 0) this.#body.push(bytes)
    if (isEnd) this.#body.finish()
  }

  onReset(reset: StreamReset): void {
    const code = reset.code === http2ErrorCodes.cancel ? 'ECANCELED' : 'ECONNRESET'
    const error = new NetworkError({ code, message: reset.message, maybeDelivered: true })
    this.#body.finish(error)
    this.#controller.abort(error)
    this.#responseBody?.cancel()
    this.onDrain()
  }

  onDrain(): void {
    this.#wake?.()
    this.#wake = undefined
  }

  async #respond(): Promise<void> {
    let response: HttpResponse
    try {
      response = await this.#handler.request(this.#request)
    } catch (error) {
      this.#onError(error)
      response = { status: 500, headers: {}, body: 'internal error\n' }
    }
    // HTTP/2 has no Connection header. As in Go's server, `close` makes the connection send GOAWAY.
    if (response.headers['connection'] === 'close') this.#shutDown()
    const { body } = response
    if (this.#request.method === 'HEAD') {
      if (typeof body === 'object' && 'cancel' in body) body.cancel()
      this.#stream.sendFields(fieldsOf(response), true)
      return
    }
    const isStream = typeof body === 'object' && 'read' in body
    this.#stream.sendFields(fieldsOf(response), false)
    if (isStream) await this.#sendBody(body)
    else if (body !== undefined && body.length > 0)
      this.#stream.sendData(undefined, typeof body === 'string' ? Buffer.from(body) : body)
    this.#stream.end(undefined)
  }

  async #sendBody(body: ByteSource): Promise<void> {
    this.#responseBody = body
    try {
      while (!this.#stream.isForgotten) {
        const chunk = await body.read()
        if (chunk === undefined) return
        this.#stream.sendData(undefined, chunk)
        if (this.#stream.queuedBytes > 0) await this.#drained()
      }
    } catch (error) {
      // A body may fail because it was cancelled when the client left.
      if (!this.#controller.signal.aborted) throw error
    } finally {
      body.cancel()
    }
  }

  #drained(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}

function fieldsOf(response: HttpResponse): readonly HeaderField[] {
  const fields = [literalField(':status', String(response.status))]
  for (const [name, value] of Object.entries(response.headers)) {
    const lower = name.toLowerCase()
    if (connectionFields.has(lower)) continue
    for (const one of typeof value === 'string' ? [value] : value) fields.push(literalField(lower, one))
  }
  return fields
}

/** `fields` is a flat name/value list. */
function repeatedOf(
  fields: readonly string[],
  metadata: Readonly<Record<string, string>>,
): HttpRequest['repeated'] {
  const names = fields.filter((name, index) => index % 2 === 0 && !name.startsWith(':'))
  if (names.length === Object.keys(metadata).length) return undefined
  const all = new Map<string, string[]>(names.map((name) => [name, []]))
  for (let at = 0; at < fields.length; at += 2) all.get(fields[at] ?? '')?.push(fields[at + 1] ?? '')
  return Object.fromEntries([...all].filter(([, values]) => values.length > 1))
}

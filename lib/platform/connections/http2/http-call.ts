/** The client side of one HTTP request on an HTTP/2 stream. `http-exchange.ts` is the server side. */
import { type HttpClient, type HttpClientResponse, NetworkError } from '../../network.ts'
import { PullSource } from '../../async/pull-source.ts'
import type { Http2Connection } from './connection.ts'
import { headerFieldOf, metadataOf } from './grpc-message.ts'
import { type HeaderField, literalField } from './hpack.ts'
import { http2ErrorCodes } from './protocol.ts'
import type { StreamReset } from './stream.ts'

export type HttpCall = Parameters<HttpClient['request']>[0]

/**
 * Sends a request on a connection that has a free stream. `onEnd` is called once, when the stream is gone.
 * @throws NetworkError, also if the call's signal aborts
 */
export function sendHttpCall(
  connection: Http2Connection,
  url: URL,
  call: HttpCall,
  onEnd: () => void,
): Promise<HttpClientResponse> {
  const { method, signal } = call
  const content = typeof call.body === 'string' ? Buffer.from(call.body) : call.body
  return new Promise((resolve, reject) => {
    let isOpen = true
    let hasResponse = false
    const end = (error?: NetworkError): void => {
      if (!isOpen) return
      isOpen = false
      signal?.removeEventListener('abort', onAbort)
      if (!stream.isRemoteEnded || !stream.isLocalEnded) stream.reset(http2ErrorCodes.cancel)
      body.finish(error)
      onEnd()
      if (!hasResponse) reject(error ?? errorOf({ message: 'the stream ended without a response' }))
    }
    const errorOf = ({ message, isUnprocessed }: Partial<StreamReset>): NetworkError =>
      new NetworkError({
        code: 'ECONNRESET',
        message: `${method} ${url.origin}: ${message}`,
        maybeDelivered: !isUnprocessed,
      })
    const onAbort = (): void => end(errorOf({ message: 'aborted' }))
    const body = new PullSource({ onRead: (bytes) => stream.consume(bytes), onCancel: end })
    const stream = connection.openStream(fieldsOf(url, call, content), content === undefined, {
      onFields: (fields, isEnd) => {
        // Informational responses and trailers are skipped.
        const status = Number(headerFieldOf(fields, ':status'))
        if (status >= 200) {
          hasResponse = true
          resolve({ status, headers: metadataOf(fields), body })
        }
        if (isEnd) end()
      },
      onData: (bytes, isEnd) => {
        // The bytes are a slice of one read from the socket, which also holds the data of other streams. A
        // slice that has to wait is copied, so that it does not keep all of that in memory.
        if (bytes.length > 0) body.push(body.hasBacklog ? new Uint8Array(bytes) : bytes)
        if (isEnd) end()
      },
      onReset: (reset) => end(errorOf(reset)),
      onDrain: () => {},
    })
    stream.isAutoConsumed = false
    signal?.addEventListener('abort', onAbort)
    if (content !== undefined && content.length > 0) stream.sendData(undefined, content)
    stream.end(undefined)
  })
}

function fieldsOf(
  url: URL,
  { method, headers = {} }: HttpCall,
  content: Uint8Array | undefined,
): readonly HeaderField[] {
  const fields = [
    literalField(':method', method),
    literalField(':scheme', 'https'),
    literalField(':authority', url.host),
    literalField(':path', url.pathname + url.search),
  ]
  for (const [name, value] of Object.entries(headers))
    for (const one of typeof value === 'string' ? [value] : value)
      fields.push(literalField(name.toLowerCase(), one))
  if (content !== undefined) fields.push(literalField('content-length', String(content.length)))
  return fields
}

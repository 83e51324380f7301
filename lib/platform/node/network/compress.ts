/** Compresses large responses with gzip, on libuv's thread pool. */
import { gzip } from 'node:zlib'
import { promisify } from 'node:util'
import type { HttpHandler, HttpRequest, HttpResponse } from '../../network.ts'

/** The fastest level still shrinks JSON to about a tenth. */
const level = 1

/** Wraps a handler to compress buffered responses above `aboveBytes`. */
export function compressing(handler: HttpHandler, aboveBytes: number): HttpHandler {
  return {
    ...handler,
    request: async (request) => await compressed(request, await handler.request(request), aboveBytes),
  }
}

async function compressed(
  { headers }: HttpRequest,
  response: HttpResponse,
  aboveBytes: number,
): Promise<HttpResponse> {
  const { body } = response
  if (body === undefined || (typeof body === 'object' && 'read' in body) || body.length <= aboveBytes)
    return response
  if (response.headers['content-encoding'] !== undefined || !acceptsGzip(headers['accept-encoding']))
    return response
  return {
    ...response,
    headers: { ...response.headers, 'content-encoding': 'gzip', vary: 'Accept-Encoding' },
    body: await promisify(gzip)(body, { level }),
  }
}

function acceptsGzip(accepted = ''): boolean {
  return accepted.split(',').some((coding) => /^\s*gzip\s*(;\s*q=(?!0(\.0*)?\s*$)|$)/.test(coding))
}

/** HTTP requests with a deadline and a buffered text response. */
import { type Clock, withDeadline } from '../clock.ts'
import type { ByteSource, HttpClient } from '../network.ts'
import { readAllText } from '../async/read-all.ts'

/** A longer response is an error. */
const bodyBytesMax = 64 * 1024 * 1024

export interface TextResponse {
  readonly status: number
  readonly text: string
}

/** @throws NetworkError, or DeadlineExceeded if the response is not complete in time */
export function fetchText(
  platform: { readonly clock: Clock },
  client: HttpClient,
  request: {
    readonly method?: string
    readonly url: string
    readonly headers?: Readonly<Record<string, string>>
    readonly body?: string
    readonly timeoutMs: number
    readonly signal?: AbortSignal | undefined
  },
): Promise<TextResponse & { readonly headers: Readonly<Record<string, string>> }> {
  const method = request.method ?? 'GET'
  return withDeadline(
    {
      clock: platform.clock,
      timeoutMs: request.timeoutMs,
      attempted: `${method} ${request.url}`,
      parent: request.signal,
    },
    async (signal) => {
      const response = await client.request({
        method,
        url: request.url,
        ...(request.headers ? { headers: request.headers } : {}),
        ...(request.body === undefined ? {} : { body: request.body }),
        signal,
      })
      return { status: response.status, headers: response.headers, text: await readText(response.body) }
    },
  )
}

/** @throws NetworkError if the body is larger than `sizeBytesMax` */
export function readText(body: ByteSource, sizeBytesMax: number = bodyBytesMax): Promise<string> {
  return readAllText(body, { sizeBytesMax })
}

/**
 * Calls `onObject` with the object of each event of a JSON watch, until the stream ends.
 * @throws NetworkError
 */
export async function readWatch<T>(body: ByteSource, onObject: (object: T) => void): Promise<void> {
  const decoder = new TextDecoder()
  for (let rest = '', chunk = await body.read(); chunk; chunk = await body.read()) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) onObject(JSON.parse(line).object)
  }
}

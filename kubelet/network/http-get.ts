/**
 * The HTTP GET of probes and hooks. It follows same-host redirects and does not verify certificates. The
 * status alone decides, so it reads a body only for the warning about a redirect to another host.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, withDeadline } from '../../lib/platform/clock.ts'
import type { HttpClient, Network } from '../../lib/platform/network.ts'
import { readAllText } from '../../lib/platform/async/read-all.ts'
import type { PodHttpRequest, PodHttpResponse } from './pod-network.ts'

const redirectsMax = 10
const bodyBytesMax = 10 * 1024

/** @throws NetworkError, DeadlineExceeded */
export async function httpGet(
  platform: { readonly clock: Clock; readonly network: Network },
  request: PodHttpRequest,
): Promise<PodHttpResponse> {
  const { url, timeoutMs, signal } = request
  const client = platform.network.httpClient({
    tls: { isUnverified: true },
    connectTimeoutMs: timeoutMs,
    isLenient: true,
  })
  try {
    return await withDeadline(
      { clock: platform.clock, timeoutMs, attempted: `Get "${url}"`, parent: signal },
      (deadline) => follow(client, request, deadline),
    )
  } finally {
    client.close()
  }
}

async function follow(client: HttpClient, request: PodHttpRequest, signal: AbortSignal) {
  let url = request.url
  for (let step = 0; step < redirectsMax; step += 1) {
    const response = await client.request({ method: 'GET', url, headers: headersFor(url, request), signal })
    const { status, headers } = response
    const next =
      status >= 300 && status < 400 && headers.location ? new URL(headers.location, url) : undefined
    // A redirect to another host is not followed; its own status is the result.
    if (next && next.hostname !== new URL(url).hostname)
      return {
        status,
        body: await readAllText(response.body, { sizeBytesMax: bodyBytesMax, signal }).catch(messageOf),
      }
    response.body.cancel()
    if (!next) return { status }
    url = next.toString()
  }
  throw new Error(`Get "${url}": stopped after ${redirectsMax} redirects`)
}

/** Spells the headers as Go does, because a hand-written server may compare their names exactly. */
function headersFor(url: string, { headers }: PodHttpRequest): PodHttpRequest['headers'] {
  const all = Object.entries({ host: url.split('/')[2] ?? '', ...headers })
  return Object.fromEntries(
    all.map(([name, value]) => [name.replace(/(^|-)[a-z]/g, (start) => start.toUpperCase()), value]),
  )
}

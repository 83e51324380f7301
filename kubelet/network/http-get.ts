/** The HTTP GET of probes and hooks. It follows same-host redirects and does not verify certificates. */
import { type Clock, withDeadline } from '../../platform/clock.ts'
import type { HttpClient, Network } from '../../platform/network.ts'
import type { PodHttpRequest } from './pod-network.ts'

const redirectsMax = 10
const bodyBytesMax = 10 * 1024

/** @throws NetworkError, DeadlineExceeded */
export async function httpGet(
  platform: { readonly clock: Clock; readonly network: Network },
  request: PodHttpRequest,
): Promise<{ readonly status: number; readonly body: string }> {
  const { url, timeoutMs, signal } = request
  const client = platform.network.httpClient({ tls: { isUnverified: true }, connectTimeoutMs: timeoutMs })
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
  for (let step = 0; step <= redirectsMax; step += 1) {
    const response = await client.request({ method: 'GET', url, headers: request.headers, signal })
    const location = response.headers.location
    if (response.status >= 300 && response.status < 400 && location !== undefined) {
      const next = new URL(location, url)
      response.body.cancel()
      // A redirect to another host is not followed; its own status is the result.
      if (next.hostname !== new URL(url).hostname) return { status: response.status, body: '' }
      url = next.toString()
      continue
    }
    const chunk = await response.body.read()
    response.body.cancel()
    return { status: response.status, body: new TextDecoder().decode(chunk?.subarray(0, bodyBytesMax)) }
  }
  return { status: 310, body: `stopped after ${redirectsMax} redirects` }
}

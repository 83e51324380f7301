/** Requests to the cluster's API with the administrator's certificate. */
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import type { HttpClient } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { endpointOf } from '../definition/configuration.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { clusterIdentity } from '../state/pki/identities.ts'

/** The body of a PATCH is a JSON merge patch. */
export type AdminRequest = (method: string, path: string, body?: object) => ReturnType<typeof fetchText>

const timeoutMs = 30_000

/**
 * Successive requests share a connection, because a TLS handshake costs more than a request. The certificate
 * is not read before the first request, so a worker, which lacks it, may call this function too.
 */
export async function asAdmin<T>(
  platform: Pick<Platform, 'clock' | 'files' | 'network'>,
  { cluster, dir }: FoundCluster,
  signal: AbortSignal,
  work: (request: AdminRequest) => Promise<T>,
): Promise<T> {
  let client: HttpClient | undefined
  const request: AdminRequest = async (method, path, body) => {
    client ??= platform.network.httpClient({
      tls: clusterIdentity(platform.files, dir, 'admin'),
      connectTimeoutMs: timeoutMs,
    })
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const content = body && { body: JSON.stringify(body), headers: { 'content-type': type } }
    return await fetchText(platform, client, {
      method,
      url: endpointOf(cluster) + path,
      timeoutMs,
      signal,
      ...content,
    })
  }
  return await work(request).finally(() => client?.close())
}

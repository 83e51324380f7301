/** Builds the client that `api-client.ts` describes. */
import type { ComponentClient, ApiClientConfig, ClientPlatform } from './api-client.ts'
import { bookmarkRequester } from './bookmarks.ts'
import { resourceClient } from './resource-client.ts'
import type { ServerPool } from './server-pool.ts'
import { ApiTransport } from './transport.ts'

export interface PooledApiClient extends ComponentClient {
  readonly pool: ServerPool
}

/**
 * Creates a client without opening a connection. Two clients that share a `pool` use the same server, and
 * fail over together.
 */
export function createApiClient(
  platform: ClientPlatform,
  config: ApiClientConfig,
  pool?: ServerPool,
): PooledApiClient {
  const transport = new ApiTransport(platform, config, pool)
  const requestBookmark = bookmarkRequester(transport)
  return {
    pool: transport.pool,
    resource: (resource, namespace) => resourceClient(transport, resource, namespace, requestBookmark),
    read: (path, options) => transport.json({ method: 'GET', path, ...options }),
    raw: (request) => transport.raw(request),
    close: () => transport.close(),
  }
}

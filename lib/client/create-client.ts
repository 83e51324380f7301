/** Builds the client that `api-client.ts` describes. */
import type { ApiClient, ApiClientConfig, ClientPlatform } from './api-client.ts'
import { bookmarkRequester } from './bookmarks.ts'
import { resourceClient } from './resource-client.ts'
import type { ServerPool } from './server-pool.ts'
import { Transport } from './transport.ts'

export interface PooledApiClient extends ApiClient {
  readonly pool: ServerPool
}

/** Opens no connection yet. With the `pool` of another client, both choose and leave servers together. */
export function createApiClient(
  platform: ClientPlatform,
  config: ApiClientConfig,
  pool?: ServerPool,
): PooledApiClient {
  const transport = new Transport(platform, config, pool)
  const requestBookmark = bookmarkRequester(transport)
  return {
    pool: transport.pool,
    resource: (resource, namespace) => resourceClient(transport, resource, namespace, requestBookmark),
    read: (path, options) => transport.json({ method: 'GET', path, ...options }),
    raw: (request) => transport.raw(request),
    close: () => transport.close(),
  }
}

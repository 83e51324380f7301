/** Builds the client that `api-client.ts` describes. */
import type { ApiClient, ApiClientConfig, ClientPlatform } from './api-client.ts'
import { resourceClient } from './resource-client.ts'
import { Transport } from './transport.ts'

/** Builds a client. Opens no connection yet. */
export function createApiClient(platform: ClientPlatform, config: ApiClientConfig): ApiClient {
  const transport = new Transport(platform, config)
  return {
    resource: (resource, namespace) => resourceClient(transport, resource, namespace),
    read: (path, options) => transport.json({ method: 'GET', path, ...options }),
    raw: (request) => transport.raw(request),
    close: () => transport.close(),
  }
}

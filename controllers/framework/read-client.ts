/** The requests that bypass the caches. A controller has no other client: it writes through `writes.ts`. */
import type { Resource } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ComponentClient, ApiObject, ResourceClient } from '../../lib/client/index.ts'

export interface ReadClient extends Pick<ComponentClient, 'read'> {
  resource<T extends ApiObject>(
    resource: Resource<T>,
    namespace?: string,
  ): Pick<ResourceClient<T, Persisted<T>>, 'get' | 'list' | 'getSubresource'>
}

export function readClient(api: ComponentClient, signal: AbortSignal): ReadClient {
  return {
    read: (path, options) => api.read(path, { signal, ...options }),
    resource: (resource, namespace) => {
      const inner = api.resource(resource, namespace)
      return {
        get: (name, options) => inner.get(name, { signal, ...options }),
        list: (options) => inner.list({ signal, ...options }),
        getSubresource: (name, subresource, options) =>
          inner.getSubresource(name, subresource, { signal, ...options }),
      }
    },
  }
}

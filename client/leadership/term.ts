/** One period of leadership, as the leader's own work sees it. */
import type { TermId } from '../../api/coordination/leader-term.ts'
import type { Resource } from '../../api/kind.ts'
import type { Persisted } from '../../api/persisted.ts'
import type { ApiClient, ApiObject, Fence, ResourceClient } from '../api-client.ts'

export interface LeaderTerm {
  /** Aborts when leadership is lost or released. */
  readonly signal: AbortSignal
  /** Returns a client whose writes are refused once another term has begun. */
  fenced(client: ApiClient): ApiClient
  /**
   * The monotonic time from which no predecessor can still be acting. Whatever cannot be fenced, such as a
   * call to a storage driver or a cloud, must wait until then.
   */
  readonly exclusiveFromMs: number
  /** Call this once the caches are filled. Until then a late renewal is expected, and raises no suspicion. */
  started(): void
}

/** The term of a replica that runs without a Lease. */
export function soleTerm(signal: AbortSignal): LeaderTerm {
  return { signal, fenced: (client) => client, exclusiveFromMs: 0, started: () => {} }
}

/** Gives the API client the term for each request, and records whether the term's writes could be sent. */
export class TermFence implements Fence {
  readonly #id: TermId
  /** Follows the term's mode. After the term has ended, it keeps its last value. */
  isFenced: boolean
  readonly #onUnsupported: () => void
  #hasDelivered = false
  #hasFailed = false

  constructor(id: TermId, options: { readonly isFenced: boolean; readonly onUnsupported: () => void }) {
    this.#id = id
    this.isFenced = options.isFenced
    this.#onUnsupported = options.onUnsupported
  }

  get term(): TermId | undefined {
    return this.isFenced ? this.#id : undefined
  }

  report(outcome: Parameters<Fence['report']>[0]): void {
    if (outcome === 'unsupported') this.#onUnsupported()
    else if (outcome === 'delivered') this.#hasDelivered = true
    else this.#hasFailed = true
  }

  /** Whether writes were attempted since the last call, and none of them could even be sent. */
  takeIsBlocked(): boolean {
    const isBlocked = this.#hasFailed && !this.#hasDelivered
    this.#hasFailed = false
    this.#hasDelivered = false
    return isBlocked
  }
}

/**
 * Adds `fence` to every call. Reads are not conditional on the term. They carry the fence because a
 * controller's first request of any kind may have to create its ServiceAccount, which is a write.
 */
export function fencedClient(client: ApiClient, fence: Fence): ApiClient {
  return {
    read: (path, options) => client.read(path, { ...options, fence }),
    raw: (request) => client.raw({ ...request, fence }),
    close: () => client.close(),
    resource: <T extends ApiObject>(
      resource: Resource<T>,
      namespace?: string,
    ): ResourceClient<T, Persisted<T>> => {
      const inner = client.resource(resource, namespace)
      return {
        get: (name, options) => inner.get(name, { ...options, fence }),
        list: (options) => inner.list({ ...options, fence }),
        watch: (options) => inner.watch({ ...options, fence }),
        getSubresource: (name, subresource, options) =>
          inner.getSubresource(name, subresource, { ...options, fence }),
        create: (object, options) => inner.create(object, { ...options, fence }),
        update: (object, options) => inner.update(object, { ...options, fence }),
        updateStatus: (object, options) => inner.updateStatus(object, { ...options, fence }),
        patch: (name, patch, options) => inner.patch(name, patch, { ...options, fence }),
        delete: (name, options) => inner.delete(name, { ...options, fence }),
        deleteCollection: (options) => inner.deleteCollection({ ...options, fence }),
        createSubresource: (name, subresource, body, options) =>
          inner.createSubresource(name, subresource, body, { ...options, fence }),
        updateSubresource: (name, subresource, body, options) =>
          inner.updateSubresource(name, subresource, body, { ...options, fence }),
      }
    },
  }
}

/**
 * The requests that a reconcile may send before and after `confirm`.
 *
 * Before it, the caches may be stale, so a reconcile can write only what its next run would correct. All
 * other writes need a confirmed context. Among them are deletions, the creation of pods and Jobs, the removal
 * of finalizers and owners, the status of pods, nodes and Jobs, and the calls to drivers.
 */
import type { Resource } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type {
  DaemonSet,
  Deployment,
  HorizontalPodAutoscaler,
  ReplicaSet,
  ReplicationController,
} from '../../lib/api/types.ts'
import type { ApiClient, ApiObject, DeleteCallOptions, ResourceClient } from '../../lib/client/index.ts'
import { createOnce, ignoreNotFound } from './errors.ts'

type Reads<T> = Pick<ResourceClient<T, Persisted<T>>, 'get' | 'list' | 'watch' | 'getSubresource'>
type Writes<T> = Omit<ResourceClient<T, Persisted<T>>, 'delete'>

export interface ReadClient extends Pick<ApiClient, 'read'> {
  resource<T extends ApiObject>(resource: Resource<T>, namespace?: string): Reads<T>
}

/** The kinds whose status is computed afresh by each reconcile. */
export type Reported = DaemonSet | Deployment | HorizontalPodAutoscaler | ReplicaSet | ReplicationController

/** The kinds that only hold data, such as Endpoints and ConfigMaps. */
type Published = ApiObject & { readonly spec?: never }

export interface ReversibleWrites {
  /** Updates the status of the version that was read. @throws ApiError, NetworkError */
  reportStatus<T extends Reported>(resource: Resource<T>, object: NoInfer<T>): Promise<void>
  /**
   * Updates the object if it has a resourceVersion, and otherwise creates it. It is no error if someone else
   * has just created or deleted it, because that change queues the key again. Call `confirm` first if the
   * update removes an owner or a finalizer. @throws ApiError, NetworkError
   */
  publish<T extends Published>(resource: Resource<T>, object: NoInfer<T>): Promise<void>
}

export interface ConfirmedWrites {
  readonly client: Pick<ApiClient, 'read'> & {
    resource<T extends ApiObject>(resource: Resource<T>, namespace?: string): Writes<T>
  }
  /** Deletes exactly this version of the object. @throws ApiError 409 if it has changed, 404 if it is gone */
  delete<T extends ApiObject>(
    resource: Resource<T>,
    object: Persisted<NoInfer<T>>,
    options?: Pick<DeleteCallOptions, 'gracePeriodSeconds' | 'propagationPolicy'>,
  ): Promise<void>
}

export interface RequestHooks {
  readonly signal: AbortSignal
  readonly beforeWrite: () => void
  /** Precedes the creation of an object that will be stored. */
  readonly beforeCreate: () => void
}

export function reversibleWrites(api: ApiClient, hooks: Omit<RequestHooks, 'beforeWrite'>): ReversibleWrites {
  const { client } = confirmedWrites(api, { ...hooks, beforeWrite: () => {} })
  return {
    reportStatus: async (resource, object) => {
      await client.resource(resource, object.metadata.namespace).updateStatus(object)
    },
    publish: async (resource, object) => {
      const objects = client.resource(resource, object.metadata.namespace)
      if (object.metadata.resourceVersion === undefined) await createOnce(objects.create(object))
      else await ignoreNotFound(objects.update(object))
    },
  }
}

export function readClient(api: ApiClient, signal: AbortSignal): ReadClient {
  return {
    read: (path, options) => api.read(path, { signal, ...options }),
    resource: (resource, namespace) => readsOf(api.resource(resource, namespace), signal),
  }
}

function readsOf<T>(inner: Reads<T>, signal: AbortSignal): Reads<T> {
  return {
    get: (name, options) => inner.get(name, { signal, ...options }),
    list: (options) => inner.list({ signal, ...options }),
    watch: (options) => inner.watch({ signal, ...options }),
    getSubresource: (name, subresource, options) =>
      inner.getSubresource(name, subresource, { signal, ...options }),
  }
}

export function confirmedWrites(api: ApiClient, hooks: RequestHooks): ConfirmedWrites {
  const { signal, beforeWrite, beforeCreate } = hooks
  const checked = <Options>(options: Options): Options & { signal: AbortSignal } => {
    beforeWrite()
    return { ...options, signal }
  }
  const writesOf = <T extends ApiObject>(inner: ResourceClient<T, Persisted<T>>): Writes<T> => ({
    ...readsOf(inner, signal),
    create: (object, options) => {
      if (object.metadata.name !== undefined) beforeCreate()
      return inner.create(object, checked(options))
    },
    update: (object, options) => inner.update(object, checked(options)),
    updateStatus: (object, options) => inner.updateStatus(object, checked(options)),
    patch: (name, patch, options) => inner.patch(name, patch, checked(options)),
    deleteCollection: (options) => inner.deleteCollection(checked(options)),
    createSubresource: (name, subresource, body, options) =>
      inner.createSubresource(name, subresource, body, checked(options)),
    updateSubresource: (name, subresource, body, options) =>
      inner.updateSubresource(name, subresource, body, checked(options)),
  })
  return {
    client: {
      read: readClient(api, signal).read,
      resource: (resource, namespace) => writesOf(api.resource(resource, namespace)),
    },
    delete: (resource, { metadata: { namespace, name, uid, resourceVersion } }, options) =>
      api
        .resource(resource, namespace)
        .delete(name, checked({ ...options, preconditions: { uid, resourceVersion } })),
  }
}

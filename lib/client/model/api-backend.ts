/**
 * The Kubernetes API as four calls on plain data. The audit, the model API and its faults each implement or
 * wrap this interface, and `clientOfBackend` presents any of them to a component as an ordinary client.
 */
import { findKind } from '../../api/catalog.ts'
import type { Kind, KubeObject, Resource } from '../../api/kind.ts'
import { trusted } from '../../api/meta/json.ts'
import { ApiError } from '../../api/meta/status.ts'
import { unreachable } from '../../platform/assert.ts'
import { NetworkError } from '../../platform/network.ts'
import type {
  ComponentClient,
  ApiObject,
  DeleteCallOptions,
  GetOptions,
  ListOptions,
  ListResult,
  PatchOptions,
  ResourceClient,
  SelectorOptions,
  WatchOptions,
  WatchStream,
} from '../index.ts'
import { widgets } from './widgets.ts'

/** One period in which a process leads. */
export interface ObservedTerm {
  /** The store's revision when the term began. */
  readonly startRevision: number
}

export interface RequestOrigin {
  /** `user`, `scheduler`, `kubelet`, `controller-manager`, or the ServiceAccount of a controller. */
  readonly author: string
  readonly process: string
  readonly term?: ObservedTerm | undefined
}

export interface Collection {
  readonly kind: Kind
  readonly namespace: string | undefined
}

export interface ApiWrite extends Collection {
  readonly verb: 'create' | 'update' | 'patch' | 'delete' | 'deletecollection'
  /** Empty for a collection, and for a name that the server generates. */
  readonly name: string
  readonly subresource: string
  readonly body: unknown
  readonly options: Partial<PatchOptions> & DeleteCallOptions & SelectorOptions
  readonly origin: RequestOrigin
  /** What the sender knows. A write whose outcome is `unknown` can still take effect at any later time. */
  outcome: 'pending' | 'succeeded' | 'failed' | 'unknown'
}

export interface ApiBackend {
  get(collection: Collection, name: string, options: GetOptions & { subresource?: string }): Promise<unknown>
  list(collection: Collection, options: ListOptions): Promise<ListResult<KubeObject>>
  watch(collection: Collection, options: WatchOptions): Promise<WatchStream<KubeObject>>
  write(write: ApiWrite): Promise<unknown>
}

/** Whether the error promises that the write had no effect. */
export function isDefiniteFailure(error: unknown): boolean {
  if (error instanceof NetworkError) return !error.maybeDelivered
  return error instanceof ApiError && (error.code < 500 || error.code === 503)
}

export function describeWrite({ verb, kind, namespace, name, subresource }: ApiWrite): string {
  return `${verb} ${[kind.resource, namespace, name, subresource].filter(Boolean).join('/')}`
}

/** Presents `backend` as a client. Requests for anything but a built-in kind or a widget go to `other`. */
export function clientOfBackend(
  backend: ApiBackend,
  originOf: () => RequestOrigin,
  other: ComponentClient,
): ComponentClient {
  return {
    ...other,
    resource: <T extends ApiObject>(resource: Resource<T>, namespace?: string) => {
      const { group, version } = resource
      const kind = group === widgets.group ? widgets : findKind(group, version, resource.resource)
      if (!kind) return other.resource(resource, namespace)
      const collection = { kind, namespace: kind.namespaced ? namespace : undefined }
      return trusted(resourceClientOf(backend, collection, originOf))
    },
  }
}

function resourceClientOf(
  backend: ApiBackend,
  collection: Collection,
  originOf: () => RequestOrigin,
): ResourceClient<KubeObject> {
  const send = async (
    verb: ApiWrite['verb'],
    name: string,
    fields: Partial<ApiWrite>,
  ): Promise<KubeObject> => {
    const { namespace = collection.namespace, subresource = '', body, options = {} } = fields
    const { kind } = collection
    const request = { kind, namespace, verb, name, subresource, body, options }
    const write: ApiWrite = { ...request, origin: originOf(), outcome: 'pending' }
    try {
      const response = await backend.write(write)
      write.outcome = 'succeeded'
      return trusted(response)
    } catch (error) {
      write.outcome = isDefiniteFailure(error) ? 'failed' : 'unknown'
      throw error
    }
  }
  const put =
    (verb: ApiWrite['verb'], subresource: string) =>
    (body: KubeObject, options = {}) => {
      const namespace = collection.kind.namespaced ? body.metadata.namespace : undefined
      return send(verb, body.metadata.name ?? '', { namespace, subresource, body, options })
    }
  return {
    get: (name, options = {}) => trusted(backend.get(collection, name, options)),
    getSubresource: (name, subresource, options) =>
      backend.get(collection, name, { ...options, subresource }),
    // The audit compares whole objects.
    list: (options = {}) => backend.list(collection, { ...options, isMetadataOnly: false }),
    watch: (options) => backend.watch(collection, { ...options, isMetadataOnly: false }),
    create: put('create', ''),
    update: put('update', ''),
    updateStatus: put('update', 'status'),
    patch: (name, body, options) =>
      send('patch', name, { subresource: options.subresource ?? '', body, options }),
    delete: async (name, options = {}) => {
      await send('delete', name, { options })
    },
    deleteCollection: async (options = {}) => {
      await send('deletecollection', '', { options })
    },
    createSubresource: (name, subresource, body, options = {}) =>
      send('create', name, { subresource, body, options }),
    updateSubresource: (name, subresource, body, options = {}) =>
      send('update', name, { subresource, body, options }),
  }
}

/** The inverse of `clientOfBackend`. */
export function apiBackendOf(client: ComponentClient): ApiBackend {
  const of = ({ kind, namespace }: Collection): ResourceClient<KubeObject> => client.resource(kind, namespace)
  return {
    get: (collection, name, { subresource, ...options }) =>
      subresource
        ? of(collection).getSubresource(name, subresource, options)
        : of(collection).get(name, options),
    list: (collection, options) => of(collection).list(options),
    watch: (collection, options) => of(collection).watch(options),
    write: (write) => sendWrite(of(write), write),
  }
}

function sendWrite(client: ResourceClient<KubeObject>, write: ApiWrite): Promise<unknown> {
  const { verb, name, subresource, options } = write
  const body = trusted<KubeObject>(write.body)
  switch (verb) {
    case 'create':
      return subresource
        ? client.createSubresource(name, subresource, body, options)
        : client.create(body, options)
    case 'update':
      if (subresource === 'status') return client.updateStatus(body, options)
      return subresource
        ? client.updateSubresource(name, subresource, body, options)
        : client.update(body, options)
    case 'patch':
      return client.patch(name, body, { type: 'merge', ...options })
    case 'delete':
      return client.delete(name, options)
    case 'deletecollection':
      return client.deleteCollection(options)
    default:
      return unreachable(verb)
  }
}

/** Maps the verbs of one resource to HTTP requests. */
import { watchIdHeader } from '../api/bookmark-request.ts'
import type { Resource } from '../api/kind.ts'
import { withSpecAndStatus } from '../api/meta/spec-and-status.ts'
import type { Persisted } from '../api/persisted.ts'
import { defined } from '../platform/assert.ts'
import type {
  ApiObject,
  CallOptions,
  CollectionOptions,
  DeleteCallOptions,
  ListOptions,
  ListResult,
  PatchOptions,
  ResourceClient,
  SelectorOptions,
  WatchOptions,
  WatchStream,
  WriteOptions,
} from './api-client.ts'
import type { RequestBookmark } from './bookmarks.ts'
import type { ApiTransport } from './transport.ts'
import { trusted } from '../api/meta/json.ts'
import { watchGraceMs, openWatchStream } from './watch-stream.ts'

const patchTypes = {
  json: 'application/json-patch+json',
  merge: 'application/merge-patch+json',
  strategic: 'application/strategic-merge-patch+json',
  apply: 'application/apply-patch+yaml',
} as const

const partialKind = 'PartialObjectMetadata'
const watchTimeoutSecondsDefault = 30

/** `/api/v1`, `/apis/apps/v1`. */
export function groupVersionPath(resource: Pick<Resource, 'group' | 'version'>): string {
  return resource.group === '' ? `/api/${resource.version}` : `/apis/${resource.group}/${resource.version}`
}

/** The path of a collection, or of an object or its subresource. */
export function resourcePath(
  resource: Pick<Resource, 'group' | 'version' | 'resource' | 'namespaced'>,
  options: { namespace?: string | undefined; name?: string | undefined; subresource?: string | undefined },
): string {
  const namespace =
    resource.namespaced && options.namespace !== undefined
      ? `/namespaces/${encodeURIComponent(options.namespace)}`
      : ''
  const name = options.name === undefined ? '' : `/${encodeURIComponent(options.name)}`
  const subresource = options.subresource === undefined ? '' : `/${options.subresource}`
  return `${groupVersionPath(resource)}${namespace}/${resource.resource}${name}${subresource}`
}

type Query = Readonly<Record<string, string | number | boolean | undefined>>

/** Formats the defined parameters as `?a=b&c=d`, in order. */
export function formatQuery(query: Query): string {
  const pairs = Object.entries(query)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${key}=${encodeURIComponent(String(value))}`)
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`
}

function selectorQuery(options: SelectorOptions): Query {
  return { labelSelector: options.labelSelector, fieldSelector: options.fieldSelector }
}

function callOf({ signal, timeoutMs, fence, isHedged, onHeaders }: CallOptions = {}): CallOptions {
  return { signal, timeoutMs, fence, isHedged, onHeaders }
}

/**
 * Asks for metadata only, but also accepts whole objects, because an aggregated apiserver may serve nothing
 * else.
 */
function acceptOf({ isMetadataOnly }: CollectionOptions, kind: string): string | undefined {
  return isMetadataOnly ? `application/json;as=${kind};g=meta.k8s.io;v=v1,application/json` : undefined
}

function writeQuery(options: WriteOptions | undefined): Query {
  return {
    fieldManager: options?.fieldManager,
    fieldValidation: options?.fieldValidation,
    dryRun: options?.dryRun ? 'All' : undefined,
  }
}

function deleteBody(options: DeleteCallOptions): unknown {
  return {
    apiVersion: 'v1',
    kind: 'DeleteOptions',
    gracePeriodSeconds: options.gracePeriodSeconds,
    propagationPolicy: options.propagationPolicy,
    preconditions: options.preconditions,
    dryRun: options.dryRun ? ['All'] : undefined,
  }
}

/** Adds the apiVersion and kind that list items and partial objects omit. */
function withType<T extends ApiObject>(resource: Resource<unknown>, object: T): T {
  if (object.kind && object.apiVersion && object.kind !== partialKind) return object
  const apiVersion = resource.group === '' ? resource.version : `${resource.group}/${resource.version}`
  return { ...object, apiVersion, kind: resource.kind }
}

/** The server validates what it stores, so its responses are not checked again. */
function request<Response>(
  transport: ApiTransport,
  call: Parameters<ApiTransport['json']>[0],
): Promise<Response> {
  return trusted(transport.json(call))
}

async function requestObject<T extends ApiObject>(
  transport: ApiTransport,
  call: Parameters<ApiTransport['json']>[0],
): Promise<Persisted<T>> {
  return withSpecAndStatus(await request<Persisted<T>>(transport, call))
}

async function listPage<T extends ApiObject>(
  transport: ApiTransport,
  resource: Resource<T>,
  namespace: string | undefined,
  options: ListOptions,
): Promise<ListResult<Persisted<T>>> {
  const query = formatQuery({
    ...selectorQuery(options),
    resourceVersion: options.resourceVersion,
    resourceVersionMatch: options.resourceVersionMatch,
    limit: options.limit,
    continue: options.continue,
  })
  const response = await request<{
    metadata?: { resourceVersion?: string; continue?: string }
    items?: readonly Persisted<T>[] | null
  }>(transport, {
    method: 'GET',
    path: `${resourcePath(resource, { namespace })}${query}`,
    accept: acceptOf(options, `${partialKind}List`),
    ...callOf(options),
  })
  const items = (response.items ?? []).map((item) => withType(resource, item))
  return {
    resourceVersion: response.metadata?.resourceVersion ?? '',
    continue: response.metadata?.continue || undefined,
    items: options.isMetadataOnly ? items : items.map(withSpecAndStatus),
  }
}

async function openWatch<T extends ApiObject>(
  transport: ApiTransport,
  resource: Resource<T>,
  namespace: string | undefined,
  options: WatchOptions,
  requestBookmark: RequestBookmark,
): Promise<WatchStream<Persisted<T>>> {
  const timeoutSeconds = options.timeoutSeconds ?? watchTimeoutSecondsDefault
  const query = formatQuery({
    watch: true,
    ...selectorQuery(options),
    resourceVersion: options.resourceVersion,
    resourceVersionMatch: options.resourceVersionMatch,
    allowWatchBookmarks: options.allowWatchBookmarks,
    sendInitialEvents: options.sendInitialEvents,
    timeoutSeconds,
  })
  const path = `${resourcePath(resource, { namespace })}${query}`
  const controller = new AbortController()
  const onAbort = () => controller.abort(options.signal?.reason)
  if (options.signal?.aborted) throw options.signal.reason
  options.signal?.addEventListener('abort', onAbort, { once: true })
  let id: string | undefined
  const onHeaders: CallOptions['onHeaders'] = (headers) => {
    id = headers[watchIdHeader]
  }
  const accept = acceptOf(options, partialKind)
  const stream = await transport
    .stream({ method: 'GET', path, accept, ...callOf(options), onHeaders }, (error) =>
      controller.abort(error),
    )
    .catch((error: unknown) => {
      options.signal?.removeEventListener('abort', onAbort)
      throw error
    })
  const events = openWatchStream<Persisted<T>>({
    stream: {
      body: stream.body,
      close: () => {
        options.signal?.removeEventListener('abort', onAbort)
        stream.close()
      },
    },
    controller,
    clock: transport.platform.clock,
    deadlineMs: timeoutSeconds * 1000 + watchGraceMs,
    attempted: `watch ${path}`,
  })
  const readPartial: typeof events.read = async () => {
    const event = await events.read()
    return event && 'object' in event ? { ...event, object: withType(resource, event.object) } : event
  }
  return {
    read: options.isMetadataOnly ? readPartial : events.read,
    cancel: events.cancel,
    requestBookmark: async () => (id === undefined ? undefined : await requestBookmark(id)),
  }
}

/** The client of one resource. See `ResourceClient`. */
export function resourceClient<T extends ApiObject>(
  transport: ApiTransport,
  resource: Resource<T>,
  namespace: string | undefined,
  requestBookmark: RequestBookmark,
): ResourceClient<T, Persisted<T>> {
  const path = (name: string, subresource?: string) =>
    resourcePath(resource, { namespace, name, subresource })
  const scopeOf = (object: T) => object.metadata.namespace ?? namespace
  const send = async (method: string, target: string, body: unknown, options?: WriteOptions) =>
    await requestObject<T>(transport, {
      method,
      path: `${target}${formatQuery(writeQuery(options))}`,
      body,
      ...callOf(options),
    })
  const put = (object: T, subresource: string | undefined, options?: WriteOptions) =>
    send(
      'PUT',
      resourcePath(resource, { namespace: scopeOf(object), name: nameOf(object), subresource }),
      object,
      options,
    )
  return {
    get: async (name, options) =>
      await requestObject<T>(transport, {
        method: 'GET',
        path: `${path(name)}${formatQuery({ resourceVersion: options?.resourceVersion })}`,
        ...callOf(options),
      }),
    list: (options = {}) => listPage(transport, resource, namespace, options),
    watch: (options) => openWatch(transport, resource, namespace, options, requestBookmark),
    create: (object, options) =>
      send('POST', resourcePath(resource, { namespace: scopeOf(object) }), object, options),
    update: (object, options) => put(object, undefined, options),
    updateStatus: (object, options) => put(object, 'status', options),
    patch: (name, patch, options) => sendPatch(transport, path(name, options.subresource), patch, options),
    delete: async (name, options = {}) => {
      await transport.json({
        method: 'DELETE',
        path: path(name),
        body: deleteBody(options),
        ...callOf(options),
      })
    },
    deleteCollection: async (options = {}) => {
      await transport.json({
        method: 'DELETE',
        path: `${resourcePath(resource, { namespace })}${formatQuery(selectorQuery(options))}`,
        // Ask for metadata only, as a response with all deleted objects can exceed the limit for a body.
        accept: acceptOf({ isMetadataOnly: true }, `${partialKind}List`),
        body: deleteBody(options),
        needsList: true,
        ...callOf(options),
      })
    },
    getSubresource: (name, subresource, options) =>
      transport.json({ method: 'GET', path: path(name, subresource), ...options }),
    createSubresource: (name, subresource, body, options) =>
      transport.json({ method: 'POST', path: path(name, subresource), body, ...options }),
    updateSubresource: (name, subresource, body, options) =>
      transport.json({ method: 'PUT', path: path(name, subresource), body, ...options }),
  }
}

async function sendPatch<T extends ApiObject>(
  transport: ApiTransport,
  target: string,
  patch: unknown,
  options: PatchOptions,
): Promise<Persisted<T>> {
  const query = formatQuery({ ...writeQuery(options), force: options.force })
  return await requestObject<T>(transport, {
    method: 'PATCH',
    path: `${target}${query}`,
    body: patch,
    contentType: patchTypes[options.type],
    ...callOf(options),
  })
}

function nameOf(object: ApiObject): string {
  return defined(object.metadata.name, `metadata.name of a ${object.kind} to update`)
}

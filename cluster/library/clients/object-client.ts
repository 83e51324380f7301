/** The client for tests. It accepts objects of other libraries, and its watches work with `for await`. */
import type { Resource } from '../../../lib/api/kind.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import type {
  ComponentClient as InternalClient,
  ApiObject,
  ResourceClient,
  WatchOptions,
} from '../../../lib/client/api-client.ts'
import { warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import { toApiFields } from '../foreign-objects.ts'
import type { ApiClient, ObjectClient, ObjectEvent, ObjectWatch } from './types.ts'

const calling = ['signal', 'timeoutMs', 'onHeaders'] as const
const selecting = ['labelSelector', 'fieldSelector'] as const
const reading = [...selecting, 'resourceVersion', 'resourceVersionMatch', 'isMetadataOnly'] as const
const writing = ['fieldManager', 'fieldValidation', 'dryRun', ...calling] as const
const deleting = ['propagationPolicy', 'gracePeriodSeconds', 'preconditions', 'dryRun', ...calling] as const

export function publicClient(client: InternalClient): ApiClient {
  return {
    ...client,
    resource: (resource, namespace) => {
      const own = trusted<Resource<ApiObject>>(resource)
      return trusted(objectClient(client.resource(own, namespace), own))
    },
  }
}

function objectClient(
  objects: ResourceClient<ApiObject>,
  { group, version, kind }: Resource<ApiObject>,
): ObjectClient<ApiObject> {
  const complete = (object: object): ApiObject => {
    const given = trusted<Partial<ApiObject>>(object)
    const { apiVersion = group ? `${group}/${version}` : version, metadata = {} } = given
    return toApiFields({ ...given, apiVersion, kind: given.kind ?? kind, metadata })
  }
  return {
    ...objects,
    get: (name, options) =>
      objects.get(name, warnOfUnknownOptions('get', options, ['resourceVersion', ...calling])),
    list: (options) =>
      objects.list(warnOfUnknownOptions('list', options, [...reading, 'limit', 'continue', ...calling])),
    create: (object, options) =>
      objects.create(complete(object), warnOfUnknownOptions('create', options, writing)),
    update: (object, options) =>
      objects.update(complete(object), warnOfUnknownOptions('update', options, writing)),
    updateStatus: (object, options) =>
      objects.updateStatus(complete(object), warnOfUnknownOptions('updateStatus', options, writing)),
    patch: (name, patch, options) =>
      objects.patch(
        name,
        patch,
        warnOfUnknownOptions('patch', options, ['type', 'subresource', 'force', ...writing]),
      ),
    delete: (name, options) => objects.delete(name, warnOfUnknownOptions('delete', options, deleting)),
    deleteCollection: (options) =>
      objects.deleteCollection(
        warnOfUnknownOptions('deleteCollection', options, [...selecting, ...deleting]),
      ),
    watch: (options = {}) => {
      warnOfUnknownOptions('watch', options, [
        ...reading,
        'allowWatchBookmarks',
        'sendInitialEvents',
        'timeoutSeconds',
        'signal',
      ])
      const opening = openWatch(objects, options)
      return Object.assign(opening, {
        async *[Symbol.asyncIterator]() {
          yield* await opening
        },
      })
    },
  }
}

/** A watch without a timeout asks for bookmarks, so that it can resume from a recent resourceVersion. */
async function openWatch(
  objects: ResourceClient<ApiObject>,
  options: WatchOptions,
): Promise<ObjectWatch<ApiObject>> {
  const needsBookmarks = options.timeoutSeconds === undefined || options.sendInitialEvents === true
  const wanted = needsBookmarks ? { ...options, allowWatchBookmarks: true } : options
  let stream = await objects.watch(wanted)
  let revision = Number(options.resourceVersion) || 0
  let isCancelled = false
  const read: ObjectWatch<ApiObject>['read'] = async () => {
    for (;;) {
      const event = await stream.read()
      if (event === undefined) return undefined
      const version =
        event.type === 'BOOKMARK' ? event.resourceVersion : event.object.metadata.resourceVersion
      revision = Math.max(revision, Number(version) || 0)
      if (event.type !== 'BOOKMARK' || options.allowWatchBookmarks || event.isInitialEventsEnd) return event
    }
  }
  const cancel = (): void => {
    isCancelled = true
    stream.cancel()
  }
  async function* iterate(): AsyncGenerator<ObjectEvent<ApiObject>> {
    try {
      for (;;) {
        for (let event = await read(); event; event = await read()) if (event.type !== 'BOOKMARK') yield event
        if (isCancelled || options.timeoutSeconds !== undefined) return
        const resumed = {
          resourceVersion: String(revision),
          sendInitialEvents: undefined,
          resourceVersionMatch: undefined,
        }
        stream = await objects.watch({ ...wanted, ...resumed })
        if (isCancelled) return
      }
    } finally {
      cancel()
    }
  }
  return { read, cancel, [Symbol.asyncIterator]: iterate }
}

/** A client of the model API, with the failures that the real client can report. */
import type { KubeObject } from '../../../../lib/api/kind.ts'
import {
  ApiError,
  expired,
  serviceUnavailable,
  timeout,
  tooManyRequests,
} from '../../../../lib/api/meta/status.ts'
import type {
  ComponentClient,
  CallOptions,
  ListOptions,
  WatchEvent,
  WatchOptions,
  WatchStream,
} from '../../../../lib/client/index.ts'
import type { ApiBackend, Collection } from '../../../../lib/client/model/api-backend.ts'
import type { ModelApi } from '../../../../lib/client/model/model-api.ts'
import { isLogged } from '../../../../lib/client/model/object-log.ts'
import { ModelSelection } from '../../../../lib/client/model/read-model.ts'
import { assert } from '../../../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../../../lib/platform/clock.ts'
import { NetworkError } from '../../../../lib/platform/network.ts'
import { pick } from '../../../../lib/platform/random.ts'
import { type ModelLink, Notifier } from '../../run/model-link.ts'

const timeoutMsDefault = 10_000
/** The longest backoff of a reflector. */
const reconnectMs = 6000
/**
 * How long discovery takes: longer than a few other requests, but well within the lag allowed to any cache.
 */
const discoveryMs = 20

const lost = (): NetworkError =>
  new NetworkError({ code: 'ECONNRESET', message: 'the connection was lost', maybeDelivered: true })

/** Sometimes fails a request, as if the apiserver were overloaded or could not reach its store. */
function refuseSometimes(faults: ModelLink['faults']): void {
  if (!faults.occurs('refuse')) return
  const message = 'the server cannot serve the request now'
  throw pick(faults.random, [
    tooManyRequests(undefined, message),
    serviceUnavailable(message),
    timeout(message),
  ])
}

/** Delays discovery, so that a controller can meanwhile act on the kinds that it already knows. */
export function delayingDiscovery(client: ComponentClient, clock: Clock): ComponentClient {
  return {
    ...client,
    read: async (path, options) => {
      if (path === '/apis') await sleep(clock, discoveryMs)
      return client.read(path, options)
    },
  }
}

/** While `gate` is closed, watches deliver nothing. */
export function modelBackend(
  api: ModelApi,
  link: ModelLink,
  gate: { readonly isClosed: boolean },
): ApiBackend {
  const { faults } = link
  const call = <T>({ signal, timeoutMs = timeoutMsDefault }: CallOptions, serve: () => T): Promise<T> =>
    link.call({ serve, timeoutMs, signal, lost })
  const reflecting = <T>(response: Promise<T>): Promise<T> =>
    response.catch((error: unknown) => {
      if (error instanceof NetworkError || (error instanceof ApiError && error.code >= 429))
        faults.noteDelay(reconnectMs)
      throw error
    })
  /** A read that is not consistent can come from a cache that is behind by any amount. */
  const revisionOf = ({ resourceVersion, resourceVersionMatch }: ListOptions): number => {
    const newest = api.objects.revision
    if (resourceVersion === undefined || resourceVersion === '') return newest
    if (resourceVersionMatch === 'Exact') return Number(resourceVersion)
    const oldest = Math.max(Number(resourceVersion), api.compactRevision, 1)
    return oldest + faults.random.int(newest - oldest + 1)
  }
  return {
    get: (collection, name, options) =>
      call(options, () => {
        refuseSometimes(faults)
        const revision = faults.occurs('lag') ? revisionOf(options) : undefined
        return api.get(collection, name, { subresource: options.subresource, revision })
      }),
    list: (collection, options) =>
      reflecting(
        call(options, () => {
          refuseSometimes(faults)
          return api.list(collection, options, revisionOf(options))
        }),
      ),
    watch: async (collection, options) => {
      assert(Number(options.resourceVersion) > 0, 'the model API only resumes watches')
      const isExpired = await reflecting(
        call(options, () => {
          refuseSometimes(faults)
          return Number(options.resourceVersion) < api.compactRevision
        }),
      )
      if (!isExpired) return openWatch(api, link, { collection, options, gate })
      faults.noteDelay(reconnectMs)
      throw expired('too old resource version')
    },
    write: (write) =>
      call(write.options, () => {
        refuseSometimes(faults)
        const response = isLogged(write.kind) || write.kind.isAction ? api.write(write) : write.body
        // Simulate an apiserver that has lost the store's response, and could not find out in time whether
        // the write took effect.
        if (faults.occurs('lose')) throw timeout('the outcome of the write is unknown')
        return response
      }),
  }
}

/** After a delay, returns the error that ends the watch. The history may be compacted by then. */
async function breakWatch(api: ModelApi, { faults, process }: ModelLink): Promise<Error> {
  const delayMs = faults.noteDelay(pick(faults.random, [1, 50, 1000]) + reconnectMs) - reconnectMs
  await sleep(process.platform.clock, delayMs)
  if (faults.random.int(2) === 0) return lost()
  api.compactRevision = api.objects.revision
  return faults.random.int(2) === 0 ? lost() : expired('too old resource version')
}

function openWatch(
  api: ModelApi,
  link: ModelLink,
  {
    collection,
    options,
    gate,
  }: { collection: Collection; options: WatchOptions; gate: { readonly isClosed: boolean } },
): WatchStream<KubeObject> {
  const { faults, process } = link
  const { signal, timeoutSeconds = 30, allowWatchBookmarks } = options
  const selection = new ModelSelection(api.objects, collection, options)
  const notifier = new Notifier()
  let position = Number(options.resourceVersion)
  let arrived: WatchEvent<KubeObject>[] = []
  let isCatchingUp = options.resourceVersionMatch === 'CatchUp'
  let isBookmarkDue = false
  let state: 'open' | 'timed out' | 'ended' = 'open'
  const end = (next: typeof state): void => {
    state = next
    notifier.notify()
  }
  const unsubscribe = api.objects.onChangeOf(collection.kind, () =>
    process.isAlive ? notifier.notify() : unsubscribe(),
  )
  const timer = process.platform.clock.setTimer(timeoutSeconds * 1000, () => end('timed out'))
  const cancel = (): void => {
    unsubscribe()
    timer.cancel()
    signal?.removeEventListener('abort', cancel)
    arrived = []
    end('ended')
  }
  signal?.addEventListener('abort', cancel, { once: true })
  const receive = async (): Promise<void> => {
    const events: WatchEvent<KubeObject>[] = [...selection.eventsAfter(position)]
    if (events.length === 0 && state === 'open' && !isCatchingUp && !isBookmarkDue)
      return await notifier.wait()
    const isLast = state === 'timed out'
    position = Math.max(position, api.objects.revision)
    if (allowWatchBookmarks && (isLast || isCatchingUp || isBookmarkDue || faults.occurs('lag')))
      events.push({ type: 'BOOKMARK', resourceVersion: String(position), isInitialEventsEnd: isCatchingUp })
    isCatchingUp = false
    isBookmarkDue = false
    if (faults.occurs('expire')) throw await breakWatch(api, link)
    await link.deliver(() => gate.isClosed)
    if (state === 'ended') return
    if (isLast) cancel()
    arrived = events
  }
  const serveBookmark = (): number | undefined => {
    refuseSometimes(faults)
    // Sometimes send no bookmark, as if the request had reached an apiserver that does not have the watch.
    if (state === 'ended' || faults.occurs('refuse')) return undefined
    isBookmarkDue = true
    notifier.notify()
    return api.objects.revision
  }
  return {
    read: async () => {
      while (arrived.length === 0 && state !== 'ended') await receive()
      signal?.throwIfAborted()
      return arrived.shift()
    },
    cancel,
    // As in `lib/client/bookmarks.ts`, the request goes on when its watch ends.
    requestBookmark: () =>
      link.call({ serve: serveBookmark, timeoutMs: timeoutMsDefault, signal: undefined, lost }),
  }
}

/**
 * WATCH streams events from the watch cache. See `watch-frames.ts` for the encoding.
 *
 *     resourceVersion "" or "0"   existing objects as ADDED, then changes
 *     resourceVersion N           changes after N, or a 410 ERROR event if N is too old
 *     sendInitialEvents=true      existing objects, a `k8s.io/initial-events-end` bookmark, then changes
 *
 * With `resourceVersionMatch=CatchUp`, a watch from N sends the same bookmark once it has delivered every
 * write that was acknowledged before the request. A new leader needs that (docs/decisions/fenced-leaders.md).
 *
 * A watch ends after `timeoutSeconds` (default: 30 to 60 minutes), with a final bookmark if bookmarks were
 * requested. It ends immediately if the client falls too far behind.
 * Source: k8s.io/apiserver pkg/endpoints/handlers/{watch,get}.go; KEP-3157.
 */
import { watchIdHeader } from '../../lib/api/bookmark-request.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { expired, internalError, timeout } from '../../lib/api/meta/status.ts'
import { type Clock, DeadlineExceeded, livenessClock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ByteSource, HttpResponse } from '../../lib/platform/network.ts'
import { type Random, uuid } from '../../lib/platform/random.ts'
import { concatBytes } from '../../lib/platform/async/read-all.ts'
import { selectedEventOf } from '../cacher/cache-event.ts'
import { type Cacher, RevisionTooOld } from '../cacher/cacher.ts'
import { freshObjects, type ReadSources } from '../cacher/fresh-objects.ts'
import type { CacheWatcher, WatchItem } from '../cacher/watcher.ts'
import { toApiError } from '../pipeline/error-response.ts'
import type { RequestExchange } from '../pipeline/exchange.ts'
import { Slicer } from '../pipeline/slicer.ts'
import { fromStorage, prepare } from '../registry/conversion.ts'
import type { CurrentObjects } from '../storage/current-objects.ts'
import { type EncodeContext, transformed } from './encode.ts'
import { type ListParameters, parseRevision, type ListSelection } from './list-options.ts'
import { framingOf } from './watch-frames.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'

/** The default timeout is random in [1800, 3600) s, to spread out reconnects. */
const minRequestTimeoutSeconds = 1_800
/** The maximum number of events encoded per chunk. */
const batchItemsMax = 128
/** How long a watch waits for the cache to be loaded. */
const loadWaitMs = 20_000

export interface ResourceWatchRequest {
  readonly kind: Kind
  readonly selection: ListSelection
  readonly options: ListParameters
  readonly context: EncodeContext
  readonly signal: AbortSignal
  readonly isOutdated?: RequestExchange['isOutdated']
}

/** Returns a streaming response. @throws ApiError 400, 429, 504 */
export async function watchObjects(
  platform: { readonly clock: Clock; readonly random: Random },
  sources: ReadSources,
  request: ResourceWatchRequest,
): Promise<HttpResponse> {
  const { options, kind } = request
  const revision = parseRevision(options.resourceVersion)
  const cacher = sources.cachers.for(kind, revision === 0 ? undefined : revision)
  const framing = framingOf(request.context.representation)
  const headers = { 'content-type': framing.contentType }
  try {
    const present = await waitUntilFresh(sources, cacher, request, revision)
    const watcher = startWatcher(cacher, request, revision, present)
    const seconds = options.timeoutSeconds || minRequestTimeoutSeconds * (1 + platform.random.float())
    // A client that asks for bookmarks resumes its watch after the timeout, which then only serves to close
    // dead connections. The timeout can therefore use the liveness clock, which a simulation may skip.
    const clock = options.allowBookmarks ? livenessClock(platform.clock) : platform.clock
    const id = options.allowBookmarks ? uuid(platform.random) : undefined
    const onEnd = id ? sources.cachers.bookmarks.register(id, cacher, watcher) : undefined
    const body = new WatchBody({ clock, cacher, watcher, request, timeoutMs: seconds * 1000, onEnd })
    return { status: 200, headers: id ? { ...headers, [watchIdHeader]: id } : headers, body }
  } catch (error) {
    if (!(error instanceof RevisionTooOld)) throw error
    sometimes('watch: the version to resume from is too old')
    const status = expired(error.message).status
    return { status: 200, headers, body: framing.ofValue('ERROR', status) }
  }
}

/**
 * Ensures that the initial events are at least as fresh as the request requires.
 * @returns a snapshot from the store if the cache cannot catch up
 */
async function waitUntilFresh(
  sources: ReadSources,
  cacher: Cacher,
  request: ResourceWatchRequest,
  revision: number | undefined,
): Promise<CurrentObjects | undefined> {
  const { kind, signal, selection, options } = request
  await waitUntilLoaded(cacher, options.sendInitialEvents ? undefined : revision, signal)
  if (revision !== undefined && options.catchesUp) {
    const isCurrent = await freshObjects(sources, kind, undefined, signal)
    // A store that was restored from a backup can be behind the client.
    if (!isCurrent || cacher.revision < revision) throw new RevisionTooOld(revision, cacher.revision)
  }
  if (revision !== undefined && !options.sendInitialEvents) return undefined
  const isFresh = await freshObjects(sources, kind, revision, signal)
  sometimes('watch: the initial events come from the store', !isFresh)
  return isFresh ? undefined : await cacher.bypass(() => sources.storage.present(selection.prefix))
}

/** @throws ApiError 504 */
async function waitUntilLoaded(
  cacher: Cacher,
  resumeFrom: number | undefined,
  signal: AbortSignal,
): Promise<void> {
  try {
    await cacher.waitFor(0, loadWaitMs, signal)
    if (resumeFrom) await cacher.extendWindow(resumeFrom, signal)
  } catch (error) {
    if (!(error instanceof DeadlineExceeded) || signal.aborted) throw error
    throw timeout(`the watch cache is behind: ${error.message}`, 1)
  }
}

function startWatcher(
  cacher: Cacher,
  request: ResourceWatchRequest,
  revision: number | undefined,
  present: CurrentObjects | undefined,
): CacheWatcher {
  const { options, selection, kind } = request
  const withInitial =
    options.sendInitialEvents === true ||
    (options.sendInitialEvents === undefined && (revision === undefined || revision === 0))
  return cacher.watch({
    prefix: selection.prefix,
    key: selection.key,
    nodeName: selection.nodeName,
    // With webhook conversion, selectors are applied later, to the converted objects.
    matches: usesConversionWebhook(kind) ? () => true : selection.matches,
    withInitial,
    present,
    withInitialEnd: (options.sendInitialEvents === true || options.catchesUp) && options.allowBookmarks,
    afterRevision: revision === undefined || revision === 0 ? undefined : revision,
    wantsBookmarks: options.allowBookmarks,
  })
}

/**
 * Whether the CRD may have gained a field that this watch's schema would drop. The watch must then end, and
 * the client resumes it with the new schema.
 */
async function needsNewerSchema(
  { isOutdated }: ResourceWatchRequest,
  items: readonly WatchItem[],
): Promise<boolean> {
  const objects = items.filter((item) => item.kind === 'event').map((item) => item.object)
  return (await isOutdated?.(objects).catch(() => true)) ?? false
}

function usesConversionWebhook(kind: Kind): boolean {
  return kind.storedForm?.convert !== undefined
}

/** Converts the objects in a batch of events, then applies the selectors. */
async function selectConverted(
  { kind, selection }: ResourceWatchRequest,
  items: readonly WatchItem[],
): Promise<readonly WatchItem[]> {
  const stored = items.flatMap((item) => {
    if (item.kind === 'bookmark') return []
    return [item.object, item.source?.current, item.source?.previous, item.source?.lastState()]
  })
  await prepare(kind, stored.filter(isDefined))
  return items
    .map((item): WatchItem | undefined => {
      if (item.kind === 'bookmark') return item
      if (!item.source) return item
      const view = selectedEventOf(item.source, selection.matches)
      return view ? { kind: 'event', ...view } : undefined
    })
    .filter(isDefined)
}

/**
 * A pull-based response body. If the client reads too slowly, the watcher's queue overflows and the watch
 * ends.
 */
class WatchBody implements ByteSource {
  readonly #options: {
    readonly cacher: Cacher
    readonly watcher: CacheWatcher
    readonly request: ResourceWatchRequest
    readonly onEnd: (() => void) | undefined
  }
  readonly #slicer: Slicer
  readonly #timer: { cancel(): void }
  readonly #onAbort: () => void
  #hasSentDefinitions = false

  constructor(options: {
    clock: Clock
    cacher: Cacher
    watcher: CacheWatcher
    request: ResourceWatchRequest
    timeoutMs: number
    onEnd: (() => void) | undefined
  }) {
    this.#options = options
    this.#slicer = new Slicer(options.clock)
    this.#timer = options.clock.setTimer(options.timeoutMs, () => {
      options.watcher.bookmark(options.cacher.revision)
      options.watcher.close('expired')
    })
    this.#onAbort = () => this.cancel()
    options.request.signal.addEventListener('abort', this.#onAbort, { once: true })
    if (options.request.signal.aborted) this.cancel()
  }

  async read(): Promise<Uint8Array | undefined> {
    const { watcher, request } = this.#options
    for (;;) {
      const read = await watcher.read(batchItemsMax)
      if (!read || (request.isOutdated && (await needsNewerSchema(request, read)))) {
        this.cancel()
        return undefined
      }
      const items = usesConversionWebhook(request.kind) ? await selectConverted(request, read) : read
      const chunks = await this.#slicer.map(items, (item) => this.#bytesOf(item))
      const bytes = concatBytes(chunks)
      if (bytes.length > 0) return bytes
    }
  }

  cancel(): void {
    this.#options.watcher.close('cancelled')
    this.#release()
  }

  #release(): void {
    this.#timer.cancel()
    this.#options.onEnd?.()
    this.#options.request.signal.removeEventListener('abort', this.#onAbort)
  }

  #bytesOf(item: WatchItem): Uint8Array {
    const { kind, context } = this.#options.request
    const framing = framingOf(context.representation)
    if (item.kind === 'bookmark')
      return framing.ofValue('BOOKMARK', this.#bookmarkValue(item.revision, item.isInitialEnd))
    try {
      if (item.source === undefined && !this.#options.request.selection.matches(item.object))
        return new Uint8Array()
      if (context.representation.as !== 'none') {
        const value = transformed(context, fromStorage(kind, item.object), !this.#hasSentDefinitions)
        this.#hasSentDefinitions = true
        return framing.ofValue(item.type, value)
      }
      const encode = () => framing.ofStored(item.type, kind, item.object)
      const isShared = item.source !== undefined && item.object.apiVersion === apiVersionOf(kind)
      return isShared && item.source
        ? item.source.encoded(`${item.type} ${framing.contentType}`, encode)
        : encode()
    } catch (error) {
      return framing.ofValue(
        'ERROR',
        toApiError(internalError(`cannot encode ${item.object.key}: ${String(error)}`)).error.status,
      )
    } finally {
      item.object.forgetIfLarge()
    }
  }

  #bookmarkValue(revision: number, isInitialEnd: boolean): unknown {
    const { kind, context } = this.#options.request
    const object = trusted<KubeObject>({
      kind: kind.kind,
      apiVersion: apiVersionOf(kind),
      metadata: {
        resourceVersion: String(revision),
        ...(isInitialEnd ? { annotations: { 'k8s.io/initial-events-end': 'true' } } : {}),
      },
    })
    if (context.representation.as !== 'Table') return transformed(context, object)
    return {
      kind: 'Table',
      apiVersion: `meta.k8s.io/${context.representation.asVersion}`,
      metadata: { resourceVersion: String(revision) },
      columnDefinitions: [],
      rows: [{ cells: [], object }],
    }
  }
}

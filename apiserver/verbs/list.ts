/**
 * LIST reads from the watch cache when consistency allows, and otherwise from the store.
 *
 *     resourceVersion   served from
 *     ""                the cache, once it has reached the store's current revision
 *     "0"               the cache, without waiting
 *     N NotOlderThan    the cache, once it has reached N
 *     N Exact           the store at N
 *     N with a limit    the store at N
 *     continue          the store at the token's revision
 *
 * A first page served from the cache pins its revision in the continue token, so all pages are consistent.
 * Source: k8s.io/apiserver pkg/storage/cacher/cacher.go GetList, KEP-2340.
 */
import { badRequest, expired, expiredContinue, tooLargeResourceVersion } from '../../lib/api/meta/status.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { StoreError } from '../../store/client/store-client.ts'
import { type Cacher, decodedObjectsMax } from '../cacher/cacher.ts'
import { freshObjects, type ReadSources } from '../cacher/fresh-objects.ts'
import { Slicer } from '../pipeline/slicer.ts'
import { prepare } from '../registry/conversion.ts'
import { type ContinueToken, decodeContinue, encodeContinue } from '../storage/continue-token.ts'
import { kindPrefix } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import type { ListPayload } from './encode-list.ts'
import { type ListParameters, parseRevision, type ListSelection } from './list-options.ts'

/** A page ends early once it has this size, which the API allows. 500 of the largest objects are 750 MB. */
const pageBytesMax = 16 * 1024 * 1024
/**
 * The first store read of a page fetches this many objects. Their size predicts how many more fit in the
 * page.
 */
const sampleCount = 16

export interface ListRequest {
  readonly kind: Kind
  readonly selection: ListSelection
  readonly options: ListParameters
  readonly signal: AbortSignal
}

/** @throws ApiError 400, 410, 429, 504; StoreError */
export async function listObjects(sources: ReadSources, request: ListRequest): Promise<ListPayload> {
  const list = await readList(sources, request)
  await prepare(request.kind, list.objects)
  return list
}

async function readList(sources: ReadSources, request: ListRequest): Promise<ListPayload> {
  const { options } = request
  if (options.continueToken !== '') return await continueList(sources, request)
  const revision = parseRevision(options.resourceVersion)
  const isExact =
    options.match === 'Exact' || (options.match === '' && options.limit > 0 && (revision ?? 0) > 0)
  if (isExact) return await listFromStore(sources, request, { revision, start: '' })
  const cacher = await freshObjects(sources, request.kind, revision, request.signal)
  if (cacher) return await listFromCache(cacher, request)
  const scan = (): Promise<ListPayload> => listFromStore(sources, request, { revision: undefined, start: '' })
  const isOnePage = options.limit > 0 && request.selection.isEverything
  return await (isOnePage ? scan() : sources.cachers.for(request.kind).bypass(scan))
}

async function listFromCache(cacher: Cacher, request: ListRequest): Promise<ListPayload> {
  const { selection, options, kind } = request
  const { revision } = cacher
  const all = cacher.list(selection.prefix, selection.nodeName)
  if (!selection.isEverything) await prepare(kind, all)
  const matches = (stored: StoredObject): boolean => {
    const isMatch = selection.matches(stored)
    if (all.length > decodedObjectsMax) stored.forget()
    else stored.forgetIfLarge()
    return isMatch
  }
  const objects = selection.isEverything ? all : await new Slicer(cacher.clock).filter(all, matches)
  const limit = options.resourceVersion === '0' ? 0 : options.limit
  const page = limit === 0 ? objects : firstPage(objects, limit)
  if (page.length === objects.length) return payload(objects, revision)
  return payload(page, revision, {
    token: { revision, start: startAfter(kind, page) },
    remaining: selection.isEverything ? objects.length - page.length : undefined,
  })
}

function firstPage(objects: readonly StoredObject[], limit: number): readonly StoredObject[] {
  let sizeBytes = 0
  const last = objects.findIndex(
    ({ value }, at) => at + 1 === limit || (sizeBytes += value.length) >= pageBytesMax,
  )
  return last === -1 ? objects : objects.slice(0, last + 1)
}

async function continueList(sources: ReadSources, request: ListRequest): Promise<ListPayload> {
  const { options } = request
  const token = decodeContinue(options.continueToken)
  if (!token)
    throw badRequest('continue key is not valid: it was not issued by this API, list again without it')
  if (options.resourceVersion !== '' && options.resourceVersion !== '0')
    throw badRequest('specifying resource version is not allowed when using continue')
  try {
    return await listFromStore(sources, request, {
      revision: token.revision > 0 ? token.revision : undefined,
      start: token.start,
    })
  } catch (error) {
    if (!(error instanceof StoreError) || error.code !== 'compacted') throw error
    const text =
      'The provided continue parameter is too old to display a consistent list result. You can start a new list without ' +
      'the continue parameter, or use the continue token in this response to retrieve the remainder of the results. ' +
      'Continuing with the provided token results in an inconsistent list - objects that were created, modified, or ' +
      'deleted between the time the first chunk was returned and now may show up in the list.'
    sometimes('list: a continue token has expired')
    throw expiredContinue(text, encodeContinue({ revision: -1, start: token.start }))
  }
}

/** Reads pages at one revision until the limit is reached or nothing is left. */
async function listFromStore(
  sources: ReadSources,
  request: ListRequest,
  from: { revision: number | undefined; start: string },
): Promise<ListPayload> {
  const { selection, options, kind } = request
  const prefix = kindPrefix(kind)
  const base = selection.prefix.slice(prefix.length)
  const picked: StoredObject[] = []
  let pickedBytes = 0
  let fittingCount = options.limit > 0 ? sampleCount : Infinity
  let start = from.start
  let revision = from.revision
  for (;;) {
    request.signal.throwIfAborted()
    const left = options.limit > 0 ? options.limit - picked.length : 0
    const pageMax = options.limit > 0 && selection.isEverything ? left : sources.cachers.limits.storePageMax
    const page = await listPage(sources, {
      prefix: selection.prefix,
      start: start.startsWith(base) ? start.slice(base.length) : start,
      limit: Math.min(pageMax, fittingCount),
      revision,
    })
    revision ??= page.revision
    if (!selection.isEverything) await prepare(kind, page.objects)
    for (const [at, stored] of page.objects.entries()) {
      if (!selection.matches(stored)) continue
      picked.push(stored)
      pickedBytes += stored.value.length
      if (options.limit === 0 || (picked.length < options.limit && pickedBytes < pageBytesMax)) continue
      if (!page.more && at === page.objects.length - 1) break
      return payload(picked, revision, {
        token: { revision, start: startAfter(kind, picked) },
        remaining: selection.isEverything ? page.count - at - 1 : undefined,
      })
    }
    if (!page.more || page.objects.length === 0) return payload(picked, revision)
    sometimes('list: a filtered list needs another page from the store')
    start = startAfter(kind, page.objects)
    const readBytes = page.objects.reduce((sum, { value }) => sum + value.length, 0)
    fittingCount = Math.ceil((pageBytesMax * page.objects.length) / readBytes)
  }
}

async function listPage(
  sources: ReadSources,
  options: { prefix: string; start: string; limit: number; revision: number | undefined },
) {
  try {
    return await sources.storage.list(options)
  } catch (error) {
    if (error instanceof StoreError && error.code === 'future-revision')
      throw tooLargeResourceVersion(String(options.revision), '', 1)
    if (error instanceof StoreError && error.code === 'compacted' && options.start === '')
      throw expired(
        `The resourceVersion for the provided list is too old: ${String(options.revision)} was compacted`,
      )
    throw error
  }
}

/** Returns the next page's start key, relative to the kind's prefix. */
function startAfter(kind: Kind, objects: readonly StoredObject[]): string {
  return `${(objects.at(-1)?.key ?? '').slice(kindPrefix(kind).length)}\0`
}

function payload(
  objects: readonly StoredObject[],
  revision: number,
  next?: { token: ContinueToken; remaining: number | undefined },
): ListPayload {
  return {
    objects,
    resourceVersion: String(revision),
    continueToken: next ? encodeContinue(next.token) : '',
    remaining: next?.remaining,
  }
}

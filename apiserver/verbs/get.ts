/**
 * GET performs a linearizable read from the store. If `resourceVersion` is set, it waits for the watch cache
 * to reach that version and reads from the cache instead.
 */
import { notFound } from '../../lib/api/meta/status.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { freshObjects, type ReadSources } from '../cacher/fresh-objects.ts'
import { SchemaOutdated } from '../custom-resources/current-schema.ts'
import { prepare } from '../registry/conversion.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { objectResponse } from './encode.ts'
import { parseRevision } from './list-options.ts'
import { encodeContext, type ResourceExchange } from './resource-exchange.ts'

/** @throws ApiError 404, 504 */
export async function getVerb(
  parts: ReadSources & Pick<Parts, 'platform'>,
  request: ResourceExchange,
): Promise<HttpResponse> {
  const { kind, info } = request
  const context = encodeContext(parts, request)
  const key = storageKeyOf(kind, info.namespace, info.name)
  const revision = parseRevision(info.query.get('resourceVersion') ?? '')
  const cacher =
    revision === undefined ? undefined : await freshObjects(parts, kind, revision, request.signal)
  const stored = cacher ? cacher.get(key) : await parts.storage.get(key)
  if (!stored) throw notFound(kind, info.name)
  if (await request.isOutdated?.([stored])) throw new SchemaOutdated()
  await prepare(kind, [stored])
  return objectResponse(context, 200, stored)
}

/**
 * A replica's copy of a CRD can be older than a request. The replica must not drop or refuse a field that the
 * current schema has, so it serves the request again if the store has a different schema. A write detects a
 * different schema through a comparison in its transaction, at no extra cost. A read checks the store only if
 * it would drop a field. A refused request always checks the store.
 */
import { schemaRevisionOf } from '../../lib/api/apiextensions/custom-kind.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { ApiError, pageNotFound } from '../../lib/api/meta/status.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import type { RequestExchange, RouteHandler } from '../pipeline/exchange.ts'
import { readBody, sourceOf } from '../pipeline/read-body.ts'
import { Slicer } from '../pipeline/slicer.ts'
import { fromStorage } from '../registry/conversion.ts'
import type { Parent } from '../storage/parents.ts'
import type { StoredObject } from '../storage/stored-object.ts'

/** The errors that an outdated CRD can cause, directly or by dropping a field of the object. */
const schemaErrorCodes = [400, 403, 405, 422]

/** The request was validated against an outdated version of its CRD, and must be served again. */
export class SchemaOutdated extends Error {
  readonly code = 'E_SCHEMA_OUTDATED'
  override readonly name = 'SchemaOutdated'
}

/**
 * Serves a request for a custom resource, and serves it again after `SchemaOutdated`. The second attempt uses
 * a schema that is at least as new as the request, so a third attempt happens only if the CRD is deleted.
 */
export async function withCurrentSchema(
  parts: Parts,
  exchange: RequestExchange,
  route: RouteHandler,
): Promise<HttpResponse> {
  const { http, warnings, signal } = exchange
  const body = http.method === 'GET' ? new Uint8Array() : await readBody(http.body)
  const warningCount = warnings.length
  for (let isConfirmed = false; ; isConfirmed = true) {
    try {
      const rewound = { ...exchange, http: { ...http, body: sourceOf(body) } }
      return await attempt(parts, rewound, route, isConfirmed)
    } catch (error) {
      if (!(error instanceof SchemaOutdated)) throw error
    }
    await parts.customResources.catchUp(signal)
    warnings.length = warningCount
  }
}

async function attempt(
  parts: Parts,
  exchange: RequestExchange,
  route: RouteHandler,
  isConfirmed: boolean,
): Promise<HttpResponse> {
  const { info, signal } = exchange
  const kind = parts.kinds.find(info.group, info.version, info.resource)
  const definition = kind && parts.customResources.storedDefinitionOf(kind)
  if (!kind || !definition) throw pageNotFound()
  const parents = parts.storage.parents()
  parents.add({ ...definition, isConfirmed, refusalBy: refusalOf(kind) })
  // Only a watch checks the schema again after it was confirmed, because the CRD can change while the watch
  // is open.
  const isOutdated: RequestExchange['isOutdated'] = async (objects) =>
    (!isConfirmed || info.verb === 'watch') && (await hasNewerSchema(parts, kind, objects, signal))
  try {
    return await route({ ...exchange, parents, isOutdated })
  } catch (error) {
    if (error instanceof ApiError && schemaErrorCodes.includes(error.code)) await parents.confirm()
    throw error
  }
}

function refusalOf(kind: Kind): Parent['refusalBy'] {
  return (stored, wasConfirmed) => {
    const definition = stored?.object()
    if (!wasConfirmed)
      return definition && schemaRevisionOf(definition) === kind.schemaRevision
        ? undefined
        : new SchemaOutdated()
    if (!definition) return pageNotFound()
    const isDeletionNew = definition.metadata.deletionTimestamp !== undefined && !kind.isTerminating
    return isDeletionNew ? new SchemaOutdated() : undefined
  }
}

/** Whether reading the objects as `kind` drops a field, and the store has a schema that may keep it. */
async function hasNewerSchema(
  { platform, customResources, kinds }: Parts,
  kind: Kind,
  objects: readonly StoredObject[],
  signal: AbortSignal,
): Promise<boolean> {
  const form = kind.storedForm
  const lossy = await new Slicer(platform.clock).filter(objects, (stored) => {
    const isUnchanged = !form?.convert && fromStorage(kind, stored) === stored.object()
    const losesField = !isUnchanged && form?.hasUnknownFields(stored.object()) === true
    if (objects.length > 1) stored.forgetIfLarge()
    return losesField
  })
  if (lossy.length === 0) return false
  await customResources.catchUp(signal)
  const current = kinds.find(kind.group, kind.version, kind.resource)
  // Do not end the watches of a CRD that is being deleted, because they must still deliver the deletions.
  return current !== undefined && !current.isTerminating && current.schemaRevision !== kind.schemaRevision
}

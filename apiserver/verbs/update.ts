/** PUT and PATCH of an object or its `/status`. */
import type { KubeObject } from '../../lib/api/kind.ts'
import { conflict, notFound } from '../../lib/api/meta/status.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { withMetadata } from '../registry/metadata.ts'
import { updateObject } from '../registry/update.ts'
import { readChange } from './change.ts'
import { encodeContext, type ResourceExchange } from './resource-exchange.ts'
import { authorizeCreate, writeCall, writeResponse } from './write-scope.ts'

/** @throws ApiError 400, 403, 404, 409, 413, 415, 422 */
export async function updateVerb(
  parts: Pick<Parts, 'authorizer' | 'features' | 'platform' | 'registry'>,
  request: ResourceExchange,
): Promise<HttpResponse> {
  const { name, subresource } = request.info
  encodeContext(parts, request)
  const call = writeCall(request, subresource)
  const { apply, create } = await readChange(parts, request, call)
  const createIfMissing = async (): Promise<KubeObject> => {
    // Before 1.34, a stale UID was a conflict even where an update cannot create.
    const mayCreate = call.scope.isApply || request.kind.createsOnUpdate || parts.features.minor < 34
    const decoded = create?.()
    const object = mayCreate && decoded && asNew(request, decoded)
    if (!object || subresource !== '') throw notFound(request.kind, name)
    await authorizeCreate(parts, request)
    return object
  }
  return writeResponse(
    parts,
    request,
    await updateObject(parts.registry, call.scope, name, { apply, createIfMissing }),
  )
}

/** A UID refers to an object that was deleted and must not be recreated. @throws ApiError 409 */
function asNew({ kind, info: { name } }: ResourceExchange, object: KubeObject): KubeObject {
  const { uid } = object.metadata
  if (uid)
    throw conflict(
      kind,
      name,
      `uid mismatch: the provided object specified UID ${uid}, and no existing object was found`,
    )
  return withMetadata(object, { name, resourceVersion: undefined })
}

/** DELETE of an object or of a selected collection. */
import { isNotFound, success } from '../../lib/api/meta/status.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { ReadSources } from '../cacher/fresh-objects.ts'
import { readBody } from '../pipeline/read-body.ts'
import type { Parts } from '../parts.ts'
import { deleteObject, type DeleteOutcome } from '../registry/deletion.ts'
import { fromStorage } from '../registry/conversion.ts'
import { encodedResponse, valueResponse } from './encode.ts'
import { listResponse } from './encode-list.ts'
import { listObjects } from './list.ts'
import { parseListOptions, parseSelection } from './list-options.ts'
import { encodeContext, type ResourceExchange } from './resource-exchange.ts'
import { parseDeleteOptions } from './write-options.ts'
import { writeCall } from './write-scope.ts'

/** @throws ApiError 400, 404, 409 */
export async function deleteVerb(
  parts: Pick<Parts, 'platform' | 'registry'>,
  request: ResourceExchange,
): Promise<HttpResponse> {
  const { kind, info, http } = request
  const context = encodeContext(parts, request)
  const body = await readBody(http.body)
  const { options, dryRun, orphanDependents } = parseDeleteOptions(
    body,
    http.headers['content-type'] ?? '',
    info.query,
  )
  const scope = { ...writeCall(request, '').scope, dryRun }
  const outcome = await deleteObject(parts.registry, scope, info.name, options)
  const isAccepted = !outcome.isGone && orphanDependents === false
  if (!outcome.isGone || kind.deletionReturnsObject === true)
    return valueResponse(context, isAccepted ? 202 : 200, outcome.object)
  return encodedResponse({ ...context.representation, as: 'none' }, 200, successOf(request, outcome))
}

function successOf(request: ResourceExchange, { object }: DeleteOutcome) {
  const { kind } = request
  return success({
    name: object.metadata.name,
    ...(kind.group === '' ? {} : { group: kind.group }),
    kind: kind.resource,
    uid: object.metadata.uid,
  })
}

/** Lists the matching objects and deletes them sequentially. @throws ApiError 400 */
export async function deleteCollectionVerb(
  parts: ReadSources & Pick<Parts, 'platform' | 'registry'>,
  request: ResourceExchange,
): Promise<HttpResponse> {
  const { kind, info, http, signal } = request
  const context = encodeContext(parts, request)
  const body = await readBody(http.body)
  const { options, dryRun } = parseDeleteOptions(body, http.headers['content-type'] ?? '', info.query)
  const { scope } = writeCall(request, '')
  const selection = parseSelection(kind, info.namespace, info.query)
  const listOptions = parseListOptions(info.query, false)
  const list = await listObjects(parts, { kind, selection, options: listOptions, signal })
  for (const stored of list.objects) {
    // Stop if the client has given up, because its retry would otherwise run alongside this request.
    signal.throwIfAborted()
    const response =
      kind.namespaced && info.namespace === '' ? undefined : await request.deleteAside?.(stored)
    if (response && response.status >= 400 && response.status !== 404) return response
    if (response) continue
    const { name, namespace = '' } = fromStorage(kind, stored).metadata
    stored.forgetIfLarge()
    try {
      await deleteObject(parts.registry, { ...scope, namespace, dryRun }, name, options)
    } catch (error) {
      if (!isNotFound(error)) throw error
    }
  }
  return await listResponse(parts.platform.clock, context, list, request.toYaml)
}

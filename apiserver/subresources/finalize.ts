/** PUT namespaces/{name}/finalize, which the namespace controller uses to update `spec.finalizers`. */
import { fieldOf } from '../../lib/api/meta/json.ts'
import { methodNotSupported } from '../../lib/api/meta/status.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { updateObject } from '../registry/update.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { checkNameAndNamespace, readObject, writeCall, writeResponse } from '../verbs/write-scope.ts'

/** @throws ApiError 400, 404, 405, 409 */
export async function serveFinalize(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  if (request.info.verb !== 'update') throw methodNotSupported(request.kind, request.info.verb)
  encodeContext(parts, request)
  const { scope, options } = writeCall(request, 'finalize')
  const given = await readObject(request, options)
  checkNameAndNamespace(request, given)
  const finalizers = fieldOf(given['spec'], 'finalizers') ?? []
  const outcome = await updateObject(parts.registry, scope, request.info.name, {
    apply: (current) => ({
      ...current,
      metadata: { ...current.metadata, resourceVersion: given.metadata.resourceVersion },
      spec: { ...Object.fromEntries(Object.entries(current['spec'] ?? {})), finalizers },
    }),
  })
  return writeResponse(parts, request, outcome)
}

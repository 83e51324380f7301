/**
 * POST nodes/{name}/storage forwards a storage driver call to the kubelet (see
 * `lib/api/storage/csi-calls.ts`). It lets controllers manage volumes without `nodes/proxy`, which grants the
 * whole kubelet API. The subresource is specific to Skedia and is omitted from discovery.
 */
import { methodNotSupported, pageNotFound } from '../../lib/api/meta/status.ts'
import { storagePath } from '../../lib/api/storage/csi-calls.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { confirmTerm } from '../leadership/fenced-requests.ts'
import type { Parts } from '../parts.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'
import { serveProxy } from './proxy.ts'

/** @throws ApiError 404, 405, 503 */
export async function serveNodeStorage(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { info, kind } = request
  if (info.rest.length > 0) throw pageNotFound()
  if (info.verb !== 'create') throw methodNotSupported(kind, info.verb)
  await confirmTerm(parts.storage.terms, request.http)
  const http = { ...request.http, url: `/api/v1/nodes/${encodeURIComponent(info.name)}/proxy/${storagePath}` }
  return await serveProxy(parts, { ...request, http, info: { ...info, rest: [storagePath] } })
}

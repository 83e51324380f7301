/**
 * `POST nodes/<name>/storage`: a call of a storage driver on the node, passed on to its kubelet
 * (`api/storage/csi-calls.ts`). The same would go through `nodes/proxy`, which opens all of a kubelet; who
 * may do this can make and delete volumes, and no more. Skedia's own, so discovery does not tell of it.
 */
import { methodNotSupported, pageNotFound } from '../../api/meta/status.ts'
import { storagePath } from '../../api/storage/csi-calls.ts'
import type { HttpResponse } from '../../platform/network.ts'
import type { Parts } from '../parts.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'
import { serveProxy } from './proxy.ts'

/** @throws ApiError 404, 405, 503 */
export async function serveNodeStorage(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { info, kind } = request
  if (info.rest.length > 0) throw pageNotFound()
  if (info.verb !== 'create') throw methodNotSupported(kind, info.verb)
  const http = { ...request.http, url: `/api/v1/nodes/${encodeURIComponent(info.name)}/proxy/${storagePath}` }
  return await serveProxy(parts, { ...request, http, info: { ...info, rest: [storagePath] } })
}

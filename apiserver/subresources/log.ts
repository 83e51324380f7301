/** GET pods/{name}/log streams container logs from the kubelet. */
import { fieldOf } from '../../lib/api/meta/json.ts'
import { badRequest, methodNotSupported } from '../../lib/api/meta/status.ts'
import type { ByteSource, HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'
import { logOptions } from './log-options.ts'
import { requestedContainerOf, findSubject, kubeletError, kubeletUrl } from './kubelet-connection.ts'

const errorBytesMax = 64 * 1024

/** @throws ApiError 400, 404, 422, 503 */
export async function serveLog(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { info, signal } = request
  if (info.verb !== 'get') throw methodNotSupported(request.kind, info.verb)
  const query = logOptions(info.query, info.name)
  const pod = await findSubject(parts, request)
  const container = requestedContainerOf(pod, info.query.get('container'))
  if (!fieldOf(pod['spec'], 'nodeName')) return { status: 204, headers: {} }
  const base = await kubeletUrl(parts, pod)
  const path = [info.namespace, info.name, container].map(encodeURIComponent).join('/')
  const url = `${base}/containerLogs/${path}?${query.toString()}`
  try {
    const response = await parts.kubelets.request({ method: 'GET', url, signal })
    if (response.status !== 200) throw badRequest(await errorText(response.body))
    return { status: 200, headers: { 'content-type': 'text/plain' }, body: response.body }
  } catch (error) {
    throw kubeletError(error, base)
  }
}

async function errorText(body: ByteSource): Promise<string> {
  return new TextDecoder().decode(await readBody(body, errorBytesMax)).trim()
}

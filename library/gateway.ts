/** The two ways between a cluster in memory and this machine's loopback: clients come in, webhooks go out. */
import { internalError } from '../api/meta/status.ts'
import { formatKubeconfig } from '../client/index.ts'
import { adminIdentity, apiserverUrl } from '../harness/sim/components.ts'
import { messageOf } from '../platform/assert.ts'
import type { HttpClient, HttpRequest, HttpResponse, Network } from '../platform/network.ts'
import { createCa, issueCertificate } from '../platform/node/certificates.ts'
import { readAll } from '../platform/read-all.ts'
import type { PendingCalls } from './memory-backend.ts'
import type { MemoryCluster } from './memory-cluster.ts'

const host = '127.0.0.1'
/** Above the apiserver's own limit, so that the refusal is its own. */
const sizeBytesMax = 64 * 1024 * 1024
const connectTimeoutMs = 3000

/** The kubeconfig's certificate is the administrator. Callers without it are judged by their token. */
export async function openGateway(
  real: Network,
  cluster: MemoryCluster,
  calls: PendingCalls,
): Promise<{ readonly kubeconfig: string; close(): Promise<void> }> {
  const authority = await createCa({ commonName: 'skedia' })
  const leaf = await issueCertificate(authority, {
    commonName: 'admin',
    ipAddresses: [host],
    usages: ['server', 'client'],
  })
  const tls = { ...leaf, certificateAuthority: authority.certificate }
  const { network } = cluster.platform
  const { certificateAuthority } = adminIdentity
  const asAdmin = network.httpClient({ tls: adminIdentity, connectTimeoutMs })
  const asNobody = network.httpClient({ tls: { certificateAuthority }, connectTimeoutMs })
  const forward = async (request: HttpRequest): Promise<HttpResponse> => {
    const { method, signal } = request
    const body = await readAll(request.body, { sizeBytesMax, signal })
    const apiserver = cluster.runningApiserver()
    if (apiserver === undefined) throw new Error('no apiserver runs')
    const url = `${apiserverUrl(apiserver)}${request.url}`
    const headers = { ...request.headers, ...request.repeated }
    return calls.track((request.peer ? asAdmin : asNobody).request({ method, url, headers, body, signal }))
  }
  const handler = { request: (request: HttpRequest) => forward(request).catch(failure) }
  const listener = await real.listenHttp({ address: { host, port: 0 }, tls, handler })
  const server = `https://${host}:${listener.address.port}`
  const kubeconfig = await formatKubeconfig({ clusterName: 'skedia', userName: 'admin', server, tls })
  return { kubeconfig, close: () => listener.close() }
}

function failure(error: unknown): HttpResponse {
  const body = JSON.stringify(internalError(messageOf(error)).status)
  return { status: 500, headers: { 'content-type': 'application/json' }, body }
}

/**
 * HTTP to loopback leaves the world. All other addresses stay in it: those of its pods and Services are made
 * up. `opened` collects the real clients, for whoever closes the cluster.
 */
export function withLoopback(
  { inner, real }: { readonly inner: Network; readonly real: Network },
  opened: Set<{ close(): void }>,
): Network {
  const httpClient: Network['httpClient'] = (options) => {
    const inside = inner.httpClient(options)
    let outside: HttpClient | undefined
    const choose = (url: string): HttpClient => {
      if (!/^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname)) return inside
      outside ??= real.httpClient(options)
      opened.add(outside)
      return outside
    }
    return {
      request: async (call) => choose(call.url).request(call),
      upgrade: async (call) => choose(call.url).upgrade(call),
      close: () => {
        inside.close()
        outside?.close()
      },
    }
  }
  return { ...inner, httpClient }
}

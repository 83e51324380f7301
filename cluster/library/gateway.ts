/** An HTTPS port on loopback, with its own CA and kubeconfig, that passes requests to a function. */
import { internalError } from '../../lib/api/meta/status.ts'
import { readAll } from '../../lib/platform/async/read-all.ts'
import { formatKubeconfig } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { joinConnections } from '../../lib/platform/connections/join-connections.ts'
import type { HttpHandler, HttpRequest, HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createOwnedDirectory, findAbandoned } from '../../lib/platform/node/owned-directories.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { Gateway, SendApiCall } from './backend.ts'
import { jsonResponse } from '../../lib/platform/connections/http-responses.ts'

const host = '127.0.0.1'
/** Above the apiserver's limit, so that clients get the apiserver's error. */
const sizeBytesMax = 64 * 1024 * 1024
const hopByHopHeader = /^(:.*|connection|keep-alive|transfer-encoding|content-length|upgrade)$/

/** Requests that present the kubeconfig's certificate are sent with `isAdmin`. */
export async function openGateway(
  { network, files }: Platform,
  send: SendApiCall,
  namespace?: string,
): Promise<Gateway> {
  const ca = await createCa({ commonName: 'skedia' })
  const leaf = await issueCertificate(ca, {
    commonName: 'admin',
    ipAddresses: [host],
    // A controller in a sandbox may use the names of the apiserver's Service.
    dnsNames: ['', '.default', '.default.svc', '.default.svc.cluster.local'].map(
      (suffix) => `kubernetes${suffix}`,
    ),
    usages: ['server', 'client'],
  })
  const tls = { ...leaf, certificateAuthority: ca.certificate }
  const forward = async (request: HttpRequest): Promise<HttpResponse> => {
    const { method, url, signal, peer } = request
    const body = await readAll(request.body, { sizeBytesMax, signal })
    const headers = endToEnd({ ...request.headers, ...request.repeated })
    const response = await send({ method, url, headers, body, signal, isAdmin: peer !== undefined })
    return { ...response, headers: endToEnd(response.headers) }
  }
  const upgrade = async (request: HttpRequest): Promise<HttpResponse | HttpUpgrade> => {
    const { method, url, signal, peer } = request
    const headers = { ...request.headers, ...request.repeated }
    const { connection, ...response } = await send({
      method,
      url,
      headers,
      signal,
      isAdmin: peer !== undefined,
    })
    if (connection === undefined) return { ...response, headers: endToEnd(response.headers) }
    return { status: 101, headers: response.headers, serve: (client) => joinConnections(client, connection) }
  }
  const handler: HttpHandler = {
    request: (request) => forward(request).catch(failure),
    upgrade: (request) => upgrade(request).catch(failure),
  }
  const listener = await network.listenHttp({ address: { host, port: 0 }, tls, handler })
  const server = `https://${host}:${listener.address.port}`
  const kubeconfig = await formatKubeconfig({
    clusterName: 'skedia',
    userName: 'admin',
    server,
    tls,
    namespace,
  })
  let directory: string | undefined
  return {
    kubeconfig,
    certificateAuthority: ca.certificate,
    kubeconfigPath: () => {
      if (directory === undefined) {
        for (const path of findAbandoned('kubeconfig')) files.removeTree(path)
        directory = createOwnedDirectory('kubeconfig')
        files.write(`${directory}/kubeconfig`, kubeconfig, { mode: 0o600 })
      }
      return `${directory}/kubeconfig`
    },
    close: async () => {
      await listener.close()
      if (directory !== undefined) files.removeTree(directory)
    },
  }
}

function endToEnd(headers: HttpResponse['headers']): HttpResponse['headers'] {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !hopByHopHeader.test(name)))
}

function failure(error: unknown): HttpResponse {
  return jsonResponse(500, internalError(messageOf(error)).status)
}

/** How a progress probe reaches the Kubernetes API. */
import type { ConfigMap, ObjectMeta } from '../../api/types.ts'
import { readText, readWatch, type TextResponse } from '../../platform/connections/http-text.ts'
import type { Network, TlsIdentity } from '../../platform/network.ts'
import { writeTimeoutMs } from './write-probe.ts'

export interface ProbeClient {
  /** Resolves also with a response that has an error status. @throws if there is no response */
  send(request: {
    readonly method: string
    readonly path: string
    readonly contentType: string
    readonly body?: string
    readonly signal: AbortSignal
  }): Promise<TextResponse>
  /** Passes on each new version of one ConfigMap, until the watch ends. */
  watch(from: ObjectMeta, onObject: (object: ConfigMap) => void, signal: AbortSignal): Promise<void>
  close(): void
}

/**
 * Like client-go, this client keeps its HTTP/2 connection until the other side closes it. Skedia's own client
 * would leave a failed apiserver sooner, and would hide the interruption that other clients see.
 */
export function httpProbeClient(network: Network, url: string, tls: Partial<TlsIdentity>): ProbeClient {
  const http = network.httpClient({ tls, connectTimeoutMs: writeTimeoutMs, prefersHttp2: true })
  return {
    send: async ({ path, contentType, ...request }) => {
      const { status, body } = await http.request({
        ...request,
        url: `${url}${path}`,
        headers: { 'content-type': contentType },
      })
      return { status, text: await readText(body) }
    },
    watch: async ({ namespace, name, resourceVersion = '' }, onObject, signal) => {
      const query = `watch=1&fieldSelector=metadata.name%3D${name}&resourceVersion=${resourceVersion}`
      const path = `/api/v1/namespaces/${namespace}/configmaps?${query}`
      const { status, body } = await http.request({ method: 'GET', url: `${url}${path}`, signal })
      try {
        if (status !== 200) throw new Error(`the watch was refused with status ${status}`)
        await readWatch(body, onObject)
      } finally {
        body.cancel()
      }
    },
    close: () => http.close(),
  }
}

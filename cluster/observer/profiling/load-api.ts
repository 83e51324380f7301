/** The API client of the built-in loads. It retries nothing, so each time is that of one request. */
import { sleep } from '../../../lib/platform/clock.ts'
import { formatAddress } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { type ProcessSpec, portOf } from '../../definition/cluster-file.ts'
import { endpointOf } from '../../definition/configuration.ts'
import type { FoundCluster } from '../../state/directory/location.ts'
import { fetchText, readWatch } from '../../../lib/platform/connections/http-text.ts'
import { clusterIdentity } from '../../state/pki/identities.ts'

export interface LoadApi {
  /** A new namespace, which `close` deletes. */
  readonly namespace: string
  call(method: string, path: string, body?: unknown, headers?: Record<string, string>): Promise<string>
  /** Polls an object until its JSON contains `text`. */
  waitFor(path: string, text: string): Promise<void>
  /** Resolves once the watch is open. It is not resumed if it breaks. */
  watch<T>(path: string, onObject: (object: T) => void): Promise<{ readonly cancel: () => void }>
  close(): Promise<void>
}

export const loadTimeoutMs = 30_000
const pollMs = 100

export function newLoadName({ random }: Platform): string {
  return `skedia-profile-${random.int(1_000_000_000)}`
}

/** Connects to `target` if it is an apiserver, and otherwise to the load balancer. */
export async function openLoadApi(
  platform: Platform,
  found: FoundCluster,
  target?: ProcessSpec,
): Promise<LoadApi> {
  const server =
    target?.kind === 'apiserver'
      ? `https://${formatAddress({ host: target.host, port: portOf(target, 'secure') })}`
      : endpointOf(found.cluster)
  const tls = clusterIdentity(platform.files, found.dir, 'admin')
  const client = platform.network.httpClient({ tls, connectTimeoutMs: loadTimeoutMs, prefersHttp2: true })
  const call: LoadApi['call'] = async (method, path, body, headers) => {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const { status, text } = await fetchText(platform, client, {
      method,
      url: server + path,
      headers: { 'content-type': type, ...headers },
      body: JSON.stringify(body),
      timeoutMs: loadTimeoutMs,
    })
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${text.slice(0, 300)}`)
    return text
  }
  const namespace = newLoadName(platform)
  await call('POST', '/api/v1/namespaces', { metadata: { name: namespace } })
  return {
    namespace,
    call,
    waitFor: async (path, text) => {
      const deadlineMs = platform.clock.monotonicMs() + loadTimeoutMs
      while (!(await call('GET', path)).includes(text)) {
        if (platform.clock.monotonicMs() > deadlineMs)
          throw new Error(`timed out waiting for ${text} in ${path}`)
        await sleep(platform.clock, pollMs)
      }
    },
    watch: async (path, onObject) => {
      const { status, body } = await client.request({ method: 'GET', url: `${server}${path}?watch=1` })
      if (status !== 200) throw new Error(`the watch of ${path} was refused with ${status}`)
      readWatch(body, onObject).catch(() => body.cancel())
      return { cancel: () => body.cancel() }
    },
    close: async () => {
      await call('DELETE', `/api/v1/namespaces/${namespace}`).finally(() => client.close())
    },
  }
}

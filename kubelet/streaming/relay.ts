/**
 * Proxies exec, attach and port-forward to a CRI runtime's streaming server, by forwarding the upgrade
 * request and splicing the connections. If the runtime rejects the protocol, kubectl falls back to SPDY.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { joinConnections } from '../../lib/platform/connections/join-connections.ts'
import type { HttpRequest, HttpUpgrade, Network } from '../../lib/platform/network.ts'
import type { RemoteRuntime, StreamRequest } from '../runtime/oci-runtime.ts'
import type { UpgradeRefusal } from './upgrades.ts'

const connectTimeoutMs = 10_000
const upgradeHeaders = /^(connection|upgrade|sec-websocket-.*|x-stream-protocol-version)$/

export async function relayStream(
  { network, runtime }: { readonly network: Network; readonly runtime: RemoteRuntime },
  { method, headers: all, signal }: HttpRequest,
  stream: StreamRequest,
): Promise<HttpUpgrade | UpgradeRefusal> {
  const headers = Object.fromEntries(Object.entries(all).filter(([name]) => upgradeHeaders.test(name)))
  const client = network.httpClient({ connectTimeoutMs })
  try {
    const response = await client.upgrade({ method, url: await runtime.streamUrl(stream), headers, signal })
    if (!('connection' in response)) throw new Error(`the upgrade failed with status ${response.status}`)
    return {
      status: 101,
      headers: response.headers,
      serve: (connection) => joinConnections(connection, response.connection).finally(() => client.close()),
    }
  } catch (error) {
    client.close()
    return { status: 502, message: `the container runtime refused ${stream.kind}: ${messageOf(error)}` }
  }
}

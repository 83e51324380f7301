/** A client's own route to the apiserver: its identity, its fault proxy and, in real time, its kubeconfig. */
import { serviceAccounts } from '../../../lib/api/core/service-account.ts'
import { valueAt } from '../../../lib/api/meta/json.ts'
import { type ComponentClient, type ClientPlatform, createApiClient } from '../../../lib/client/index.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { HttpClient } from '../../../lib/platform/network.ts'
import type { ClusterBackend, Gateway, SendApiCall } from '../backend.ts'
import { FaultProxy } from './fault-proxy.ts'
import { publicClient } from './object-client.ts'
import type { Connection, ConnectOptions } from './types.ts'

/** Never dialled: requests are passed to `send` directly. */
const server = 'https://apiserver.invalid'

export interface OpenConnection {
  readonly client: Connection['client']
  readonly proxy: FaultProxy
  readonly send: SendApiCall
  /** Absent in `sim`. */
  readonly gateway: Gateway | undefined
  /** The ServiceAccount's token. */
  readonly token: string | undefined
  /** @throws Error with the reason, if the backend has no gateways */
  kubeconfigPath(): string
  close(): Promise<void>
}

export async function openConnection(
  backend: ClusterBackend,
  { serviceAccount }: ConnectOptions,
): Promise<OpenConnection> {
  const account = serviceAccount === undefined ? undefined : await logIn(backend.client, serviceAccount)
  const proxy = new FaultProxy(backend.platform.clock, backend.send)
  const send: SendApiCall = (call) => {
    if (account === undefined || !call.isAdmin) return proxy.request(call)
    const headers = { ...call.headers, authorization: `Bearer ${account.token}` }
    return proxy.request({ ...call, headers, isAdmin: false })
  }
  const gateway = await backend.openGateway?.(send, account?.namespace)
  const client = clientOver(backend.platform, send)
  return {
    client: publicClient(backend.adopt(client)),
    proxy,
    send,
    gateway,
    token: account?.token,
    kubeconfigPath: () => (gateway ?? backend).kubeconfigPath(),
    close: async () => {
      client.close()
      proxy.watches.disconnect()
      await gateway?.close()
    },
  }
}

export function clientOver(platform: ClientPlatform, send: SendApiCall): ComponentClient {
  const request: HttpClient['request'] = (call) =>
    send({ ...call, url: call.url.slice(server.length), isAdmin: true })
  const http = { request, upgrade: request, close: () => {} }
  return createApiClient(platform, { servers: [server], http, userAgent: 'controller' })
}

async function logIn(
  client: ComponentClient,
  account: string,
): Promise<{ namespace: string; token: string }> {
  const [name = '', namespace = 'default'] = account.split(/[/:]/).reverse()
  const request = {
    apiVersion: 'authentication.k8s.io/v1',
    kind: 'TokenRequest',
    spec: { expirationSeconds: 86_400 },
  }
  try {
    const response = await client
      .resource(serviceAccounts, namespace)
      .createSubresource(name, 'token', request)
    return { namespace, token: String(valueAt(response, ['status', 'token'])) }
  } catch (cause) {
    throw new Error(`cannot act as ServiceAccount ${namespace}/${name}: ${messageOf(cause)}`, { cause })
  }
}

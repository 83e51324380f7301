/**
 * The real network: TLS by OpenSSL, frames by ws, HTTP/1.1 by Node, HTTP/2 by
 * `lib/platform/connections/http2`.
 */
import type { Network } from '../../network.ts'
import { dialBytes, listenBytes } from './bytes.ts'
import { grpcChannel } from './channel.ts'
import { createHttpClient } from './http-client.ts'
import { listenHttp } from './http-server.ts'

/** `onError` receives errors thrown by handlers. */
export function createNodeNetwork(onError: (error: unknown) => void): Network {
  return {
    // Loaded lazily: only the store and its clients need ws.
    listenFrames: async (options) => (await import('./frames.ts')).listenFrames({ ...options, onError }),
    dialFrames: async (options) => (await import('./frames.ts')).dialFrames(options),
    listenClients: async (options) => (await import('./clients.ts')).listenClients({ ...options, onError }),
    grpcChannel,
    listenHttp: (options) => listenHttp({ ...options, onError }),
    httpClient: createHttpClient,
    listenBytes,
    dialBytes,
    openDatagrams: async (options) => (await import('./datagrams.ts')).openDatagrams({ ...options, onError }),
  }
}

/**
 * What a member serves over HTTP beside its protocols: the JSON gateway, health, version, metrics. On the
 * clients' ports all of it; where only monitoring listens, health and metrics.
 */
import type { GrpcHandler } from '../../../platform/grpc.ts'
import type { Metrics } from '../../../platform/metrics.ts'
import type { HttpHandler, HttpResponse } from '../../../platform/network.ts'
import { clusterVersion, etcdVersion } from '../etcd/version.ts'
import type { StoreService } from '../service.ts'
import { createGateway } from './gateway.ts'
import { createHealthPaths } from './health.ts'

export interface HttpApi {
  /** For the clients' ports. */
  readonly clients: HttpHandler
  /** For ports of monitoring alone. */
  readonly monitors: HttpHandler
}

/** Browsers of any origin may ask (etcd's `--cors` as it is by default). */
const anyOrigin = {
  'access-control-allow-methods': 'POST, GET, OPTIONS, PUT, DELETE',
  'access-control-allow-origin': '*',
  'access-control-allow-headers': 'accept, content-type, authorization',
}

const notFound: HttpResponse = {
  status: 404,
  headers: { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' },
  body: '404 page not found\n',
}

export function createHttpApi(parts: {
  readonly service: StoreService
  readonly metrics: Metrics
  readonly grpc: GrpcHandler
  readonly messageBytesMax: number
}): HttpApi {
  const { metrics } = parts
  const health = createHealthPaths(parts)
  const gateway = createGateway(parts)
  const monitors: HttpHandler = {
    request: async (request) => {
      const path = request.url.split('?')[0]
      if (path === '/metrics') return exposition(await metrics.expose())
      return (await health.answer(request)) ?? notFound
    },
  }
  return {
    monitors,
    clients: {
      request: async (request) => {
        const allowOrigin = (response: HttpResponse) => ({
          ...response,
          headers: { ...anyOrigin, ...response.headers },
        })
        if (request.method === 'OPTIONS') return { status: 200, headers: anyOrigin }
        if (request.url.startsWith('/v3/')) return allowOrigin(await gateway(request))
        if (request.url.split('?')[0] === '/version') return allowOrigin(version())
        return allowOrigin(await monitors.request(request))
      },
    },
  }
}

function version(): HttpResponse {
  const body = { etcdserver: etcdVersion, etcdcluster: clusterVersion, storage: clusterVersion }
  return { status: 200, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
}

function exposition(body: string): HttpResponse {
  return { status: 200, headers: { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }, body }
}

/**
 * A member's HTTP endpoints. Client ports serve the JSON gateway, health, version and metrics. Metrics ports
 * serve only health and metrics.
 */
import type { GrpcHandler } from '../../../lib/platform/grpc.ts'
import type { Metrics } from '../../../lib/platform/metrics.ts'
import type { HttpHandler, HttpResponse } from '../../../lib/platform/network.ts'
import { clusterVersion, etcdVersion } from '../etcd/version.ts'
import type { StoreService } from '../service.ts'
import { createGateway } from './gateway.ts'
import { createHealthPaths } from './health.ts'

export interface HttpApi {
  /** The handler for client ports. */
  readonly clients: HttpHandler
  /** The handler for metrics ports. */
  readonly monitors: HttpHandler
}

/** Allows any origin, like etcd's default `--cors`. */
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
      return (await health.respond(request)) ?? notFound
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
        if (/^\/v3(beta)?\//.test(request.url)) return allowOrigin(await gateway(request))
        if (request.url.split('?')[0] === '/version') return allowOrigin(version())
        if (request.url.split('?')[0] === '/debug/vars') return allowOrigin(debugVariables(parts.service))
        return allowOrigin(await monitors.request(request))
      },
    },
  }
}

function version(): HttpResponse {
  const body = { etcdserver: etcdVersion, etcdcluster: clusterVersion, storage: clusterVersion }
  return { status: 200, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
}

/** The part of etcd's expvar page that does not describe Go's runtime. */
function debugVariables(service: StoreService): HttpResponse {
  const { id, term, commitIndex: commit, leaderId: lead = '0', appliedIndex: applied } = service.status()
  const body = JSON.stringify({ 'raft.status': { id, term, commit, lead, applied } })
  return { status: 200, headers: { 'content-type': 'application/json; charset=utf-8' }, body }
}

function exposition(body: string): HttpResponse {
  return { status: 200, headers: { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }, body }
}

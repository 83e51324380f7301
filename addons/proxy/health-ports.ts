/**
 * Serves the `healthCheckNodePort` of each Service with `externalTrafficPolicy: Local`: 200 if this node has
 * endpoints and current rules, otherwise 503. Source: `pkg/proxy/healthcheck/service_health.go`.
 */
import type { EndpointSlice, Service } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { HttpResponse, Listener } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { groupSlices } from './rules.ts'

export interface HealthPort {
  readonly port: number
  readonly namespace: string
  readonly name: string
  /** The number of ready endpoints on this node. */
  readonly localEndpoints: number
}

/** The ports to serve and their responses. Pure. */
export function healthPorts(
  services: readonly Service[],
  slices: readonly EndpointSlice[],
  nodeName: string,
): readonly HealthPort[] {
  const wanted = services.filter(
    ({ spec }) =>
      spec.type === 'LoadBalancer' && spec.externalTrafficPolicy === 'Local' && spec.healthCheckNodePort,
  )
  if (wanted.length === 0) return []
  const groups = (['IPv4', 'IPv6'] as const).map((family) => groupSlices(slices, family))
  return wanted.map(({ metadata, spec }) => {
    const { namespace, name } = metadata
    const local = groups
      .flatMap((slicesOf) => slicesOf.get(`${namespace}/${name}`) ?? [])
      .flatMap(({ endpoints }) => endpoints)
      .filter((endpoint) => endpoint.nodeName === nodeName && endpoint.conditions?.ready !== false)
    const localEndpoints = new Set(local.map(({ targetRef, addresses }) => targetRef?.uid ?? addresses[0]))
      .size
    return { port: spec.healthCheckNodePort ?? 0, namespace, name, localEndpoints }
  })
}

interface Open {
  state: HealthPort
  readonly listener: Listener
}

/** Opens and closes listeners to match `healthPorts`. */
export class HealthPorts {
  readonly #platform: Pick<Platform, 'network' | 'log'>
  readonly #isProxyHealthy: () => boolean
  readonly #open = new Map<number, Open>()

  constructor(platform: Pick<Platform, 'network' | 'log'>, isProxyHealthy: () => boolean) {
    this.#platform = platform
    this.#isProxyHealthy = isProxyHealthy
  }

  async apply(wanted: readonly HealthPort[]): Promise<void> {
    const ports = new Set(wanted.map(({ port }) => port))
    for (const [port, { listener }] of this.#open) {
      if (ports.has(port)) continue
      this.#open.delete(port)
      await listener.close()
    }
    for (const state of wanted) {
      const known = this.#open.get(state.port)
      if (known) known.state = state
      else await this.#listen(state)
    }
  }

  async close(): Promise<void> {
    await this.apply([])
  }

  async #listen(state: HealthPort): Promise<void> {
    try {
      const listener = await this.#platform.network.listenHttp({
        address: { host: '0.0.0.0', port: state.port },
        tls: undefined,
        handler: { request: async () => this.#respond(state.port) },
      })
      this.#open.set(state.port, { state, listener })
    } catch (error) {
      const { namespace, name, port } = state
      const found = messageOf(error)
      this.#platform.log.warn('cannot listen on a health check node port', {
        namespace,
        name,
        port,
        found,
      })
    }
  }

  #respond(port: number): HttpResponse {
    const state = this.#open.get(port)?.state
    const { namespace = '', name = '', localEndpoints = 0 } = state ?? {}
    const serviceProxyHealthy = this.#isProxyHealthy()
    const service = { namespace, name }
    return {
      status: localEndpoints > 0 && serviceProxyHealthy ? 200 : 503,
      headers: {
        'content-type': 'application/json',
        'x-content-type-options': 'nosniff',
        'x-load-balancing-endpoint-weight': String(localEndpoints),
      },
      body: JSON.stringify({ service, localEndpoints, serviceProxyHealthy }),
    }
  }
}

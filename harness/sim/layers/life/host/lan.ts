/**
 * IP addresses for simulated machines. The simulated network knows only host names, so this gives each
 * machine a loopback of its own and an address that can change.
 */
import { defaultBasePort } from '../../../../../cluster/host/ports.ts'
import type { Address, HttpClient, Listener, Network } from '../../../../../lib/platform/network.ts'
import type { SimWorld } from '../../../../../lib/platform/sim/index.ts'

const nowhere = 'nowhere'

export class SimLan {
  /** Host names by their current address. */
  readonly hosts = new Map<string, string>()
  /** A port of the simulated network for each host, address and port. */
  readonly #ports = new Map<string, number>()
  #ephemeralPort = 40_000

  constructor(world: SimWorld) {
    world.network.setHostUp(nowhere, false)
  }

  /**
   * The network of a process on `host`. The simulated network cannot carry HTTP through a TCP proxy, so
   * requests to the load balancer go to the apiserver that `apiserver` returns.
   */
  view(network: Network, host: string, apiserver: () => Address): Network {
    const resolve = (address: Address) => this.#resolve(host, address)
    const listening =
      <Options extends { readonly address: Address }>(listen: (options: Options) => Promise<Listener>) =>
      async (options: Options): Promise<Listener> => {
        const address = { ...options.address, port: options.address.port || this.#ephemeralPort++ }
        const listener = await listen({ ...options, address: resolve(address) })
        return { address, close: () => listener.close() }
      }
    const routed = <Request extends { readonly url: string; readonly headers?: object | undefined }>(
      request: Request,
    ): Request => {
      const url = new URL(request.url)
      const address = { host: url.hostname.replace('localhost', '127.0.0.1'), port: Number(url.port) }
      const target = resolve(address.port === defaultBasePort ? apiserver() : address)
      const headers = { ...request.headers, host: url.host }
      return {
        ...request,
        headers,
        url: `${url.protocol}//${target.host}:${target.port}${url.pathname}${url.search}`,
      }
    }
    const httpClient = (client: HttpClient): HttpClient => ({
      request: (request) => client.request(routed(request)),
      upgrade: (request) => client.upgrade(routed(request)),
      close: () => client.close(),
    })
    return {
      ...network,
      listenFrames: listening(network.listenFrames),
      listenClients: listening(network.listenClients),
      listenHttp: listening(network.listenHttp),
      listenBytes: listening(network.listenBytes),
      dialFrames: (options) => network.dialFrames({ ...options, address: resolve(options.address) }),
      dialBytes: (options) => network.dialBytes({ ...options, address: resolve(options.address) }),
      grpcChannel: (options) => network.grpcChannel({ ...options, address: resolve(options.address) }),
      httpClient: (options) => httpClient(network.httpClient(options)),
    }
  }

  #resolve(from: string, { host: ip, port }: Address): Address {
    const host = /^(127|10)\./.test(ip) ? from : (this.hosts.get(ip) ?? nowhere)
    const key = `${host} ${ip}:${port}`
    if (!this.#ports.has(key)) this.#ports.set(key, 1024 + this.#ports.size)
    return { host, port: this.#ports.get(key) ?? 0 }
  }
}

/** The network namespace of a simulated node, in which its kubelet and its proxy run. */
import type { Address, HttpRequest, Network } from '../../../../../lib/platform/network.ts'

/**
 * Every node has the same loopback and DNS addresses, so a node's sockets are bound to its own address.
 * Requests reach it through the bridge, and have the bridge's address as their source.
 */
export function nodeNetwork(network: Network, nodeNumber: number, bridge: string): Network {
  const own = ({ port }: Address): Address => ({ host: `10.64.0.${10 + nodeNumber}`, port })
  const bridged = (request: HttpRequest): HttpRequest =>
    Object.assign(request, { remote: { ...request.remote, host: bridge } })
  return {
    ...network,
    listenBytes: (options) => network.listenBytes({ ...options, address: own(options.address) }),
    listenHttp: ({ address, handler, ...options }) =>
      network.listenHttp({
        ...options,
        address: own(address),
        handler: { ...handler, request: (request) => handler.request(bridged(request)) },
      }),
    openDatagrams: async (options) => {
      const port = await network.openDatagrams({ ...options, address: own(options.address) })
      return {
        ...port,
        send: (bytes, to) => port.send(bytes, to.host === options.address.host ? own(to) : to),
      }
    },
  }
}

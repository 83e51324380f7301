/** A firewall between the members of a simulated machine. */
import { type Network, NetworkError } from '../../../../../lib/platform/network.ts'

export interface FirewallRule {
  /** The name of the process that dials. */
  readonly from: string
  readonly port: number
}

/** Blocks the traffic that matches `rules`. Existing connections stay open, and carry nothing. */
export function behindFirewall(network: Network, name: string, rules: ReadonlySet<FirewallRule>): Network {
  return {
    ...network,
    dialFrames: async (options) => {
      const isBlocked = () =>
        [...rules].some(({ from, port }) => from === name && port === options.address.port)
      if (isBlocked())
        throw new NetworkError({
          code: 'EHOSTUNREACH',
          message: 'blocked by a firewall',
          maybeDelivered: false,
        })
      const connection = await network.dialFrames(options)
      const send = connection.send.bind(connection)
      connection.send = (frame) => (isBlocked() ? undefined : send(frame))
      return connection
    },
  }
}

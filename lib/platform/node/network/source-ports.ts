/** Dials from a range of ports, by which a packet filter can tell apart the processes of one address. */
import type { Agent } from 'node:http'
import { createConnection, isIP, type Socket, type TcpNetConnectOpts } from 'node:net'
import type { PortRange } from '../../network.ts'
import { isLoopbackAddress } from '../../host/resolver-file.ts'
import { redirect } from './agent-redirect.ts'
import { socketErrorCodeOf } from './bytes.ts'

/** Ports are used in turn, so that the peer has long forgotten a port's previous connection. */
let turn = process.pid

export function useSourcePorts(agent: Agent, ports: PortRange): void {
  const isRemote = (host: string) => isIP(host) !== 0 && !isLoopbackAddress(host)
  redirect(agent, isRemote, (address) => dialFrom(ports, { ...address, noDelay: true }))
}

/**
 * Resolves as soon as the socket has a port, so it may still be connecting. If every port is in use for this
 * destination, the kernel chooses another: the range must not limit the number of connections.
 */
export async function dialFrom(ports: PortRange | undefined, options: TcpNetConnectOpts): Promise<Socket> {
  const count = ports ? ports.last - ports.first + 1 : 0
  for (let tried = 0; ports && tried < count; tried += 1) {
    turn += 1
    const socket = createConnection({ ...options, localPort: ports.first + (turn % count) })
    try {
      // Binding a port that is in use fails without any I/O, so one turn of the event loop is enough to find
      // out.
      await new Promise((resolve, reject) => {
        socket.once('error', reject).once('connect', resolve)
        setImmediate(resolve)
      })
      return socket
    } catch (error) {
      if (!['EADDRINUSE', 'EADDRNOTAVAIL'].includes(socketErrorCodeOf(error))) throw error
    }
  }
  return createConnection(options)
}

/** The host's kernel would refuse connections to a process that has lost power. A real machine is silent. */
import type { ByteConnection } from '../../platform/network.ts'
import type { Component, Platform } from '../../platform/platform.ts'
import type { ProcessSpec } from '../definition/cluster-file.ts'

/** Beyond this, the oldest connection is reset. Its client has usually given up long before. */
const connectionsMax = 32

/** Listens on the ports of a process that has ended, and never answers. */
export async function holdPorts(
  { network, log }: Platform,
  { host, ports }: ProcessSpec,
): Promise<Component> {
  const connections: ByteConnection[] = []
  const onConnection = (connection: ByteConnection): void => {
    if (connections.push(connection) > connectionsMax) connections.shift()?.cancel()
  }
  const listeners = await Promise.all(
    Object.values(ports).map((port) =>
      network
        .listenBytes({ address: { host, port }, onConnection })
        .catch((error: unknown) => log.warn('cannot keep a port silent', { port, error })),
    ),
  )
  return {
    close: async () => {
      for (const connection of connections.splice(0)) connection.cancel()
      await Promise.all(listeners.map(async (listener) => listener?.close()))
    },
  }
}

/**
 * Keeps the ports of a powered-off process silent, like those of a real machine that has lost power.
 * Otherwise the host's kernel would close the process's connections, and refuse new ones.
 */
import { withDeadline } from '../../lib/platform/clock.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import type { ByteConnection } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import type { ProcessSpec } from '../definition/cluster-file.ts'

/** Beyond this, the oldest connection is reset. Its client has usually given up long before. */
const connectionsMax = 32

/**
 * Keeps all sockets of a running process open after the process has exited, until `close` is called or the
 * supervisor exits. A helper process, the *heir*, inherits them.
 * @param bequeath makes the process call `bequeathSockets` with this port, and returns whether it did
 */
export async function holdSockets(
  { clock, log, network, processes }: Platform,
  bequeath: (port: number) => Promise<boolean>,
): Promise<Component | undefined> {
  if (processes.bequeathSockets === undefined) return undefined
  const connected = Promise.withResolvers<ByteConnection>()
  const address = { host: '127.0.0.1', port: 0 }
  const listener = await network.listenBytes({ address, onConnection: connected.resolve })
  if (!(await bequeath(listener.address.port))) return listener.close().then(() => undefined)
  return {
    close: async () => {
      const exited = connected.promise.then((heir) => {
        heir.end()
        // The ports are free once the heir has exited, which ends or resets its connection.
        return heir.read().catch(() => {})
      })
      const deadline = { clock, timeoutMs: deadlinesMs.request, attempted: 'release the held sockets' }
      await withDeadline(deadline, (signal) => untilAborted(exited, signal)).catch((error: unknown) =>
        log.warn('a port may still be in use', { error }),
      )
      await listener.close()
    },
  }
}

/** For a process that has ended without an heir: listens on its ports, and never answers. */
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

/**
 * HTTP/1.1 has no ping, so the client pings a server by starting a TLS handshake on a second connection. If
 * the server's process is frozen, its kernel accepts that connection, but the handshake gets no answer.
 */
import type { Agent } from 'node:http'
import type { Socket } from 'node:net'
import { deadlinesMs } from '../../timeouts/liveness.ts'
import type { Address } from '../../network.ts'
import { type Ping, idleBeforePingMs } from './silent-peers.ts'

/** An agent either returns the socket, or passes it to the callback. */
export type CreateConnection = (
  options: Address & { readonly socket?: Socket },
  onCreated?: (error: unknown, socket?: Socket) => void,
) => Socket | undefined

/** Returns the ping for a URL's server. The quiet streams to one server share a handshake. */
export function handshakePings(agent: Agent & { readonly options: object }): (url: URL) => Ping {
  const dialer = agent as unknown as { createConnection: CreateConnection } // unsafe: Node types it loosely
  const pending = new Map<string, Promise<boolean>>()
  const isFrozen = ({ hostname, port }: URL): Promise<boolean> =>
    new Promise((resolve) => {
      const address = { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || 443) }
      const socket = dialer.createConnection({ ...agent.options, ...address }, (_error, created) =>
        resolve(created !== undefined && staysSilent(created)),
      )
      if (socket) resolve(staysSilent(socket))
    })
  return (url) => (onAlive) => {
    const result = pending.get(url.host) ?? isFrozen(url).finally(() => pending.delete(url.host))
    pending.set(url.host, result)
    void result.then((hasStayedSilent) => hasStayedSilent || onAlive())
  }
}

/**
 * Resolves with true if the server accepts the connection and then never answers. A connection that fails is
 * no evidence of a frozen server, which may be draining, or behind a policy that refuses new flows.
 */
function staysSilent(socket: Socket): Promise<boolean> {
  return new Promise<boolean>((resolve) => {
    socket.unref().on('error', () => resolve(false))
    socket.once('secureConnect', () => resolve(false))
    setTimeout(() => socket.connecting && resolve(false), deadlinesMs.call).unref()
    // This is longer than any stream waits for the ping's answer, unless this machine is very slow.
    setTimeout(resolve, 2 * idleBeforePingMs, true).unref()
  }).finally(() => setImmediate(() => socket.destroy()))
}

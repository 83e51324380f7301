/** Replaces the way in which an HTTP agent connects to some hosts. */
import type { Agent } from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import type { Socket } from 'node:net'
import type { Address } from '../../network.ts'
import type { CreateConnection } from './handshake-ping.ts'

export type HostFilter = (host: string) => boolean

/** The agent adds TLS to the socket that `dial` returns. A later redirection takes precedence. */
export function redirect(
  agent: Agent,
  isRouted: HostFilter,
  dial: (address: Address) => Promise<Socket>,
): void {
  const hooks = agent as unknown as { createConnection: CreateConnection } // unsafe: Node types it loosely
  const direct = hooks.createConnection.bind(agent)
  hooks.createConnection = (options, onCreated) => {
    if (options.socket || !isRouted(options.host)) return direct(options, onCreated)
    dial({ host: options.host, port: Number(options.port) }).then(
      (socket) => {
        socket.allowHalfOpen = false
        onCreated?.(null, agent instanceof TlsAgent ? direct({ ...options, socket }) : socket.resume())
      },
      (error: unknown) => onCreated?.(error),
    )
    return undefined
  }
}

/**
 * Lets an HTTP agent start TLS on a socket that is already connected, as one through a tunnel or a proxy is.
 *
 * Node fails a request with "socket hang up" if its socket is connected and has unread bytes, which it takes
 * for a stray response. On a connected socket, the ClientHello leaves at once, and a nearby server can answer
 * before that check. So the TLS socket counts as connecting until the request has taken it.
 */
import type { Agent } from 'node:https'
import type { CreateConnection } from './handshake-ping.ts'

export function allowEarlyHandshakes<T extends Agent>(agent: T): T {
  const hooks = agent as unknown as { createConnection: CreateConnection } // unsafe: Node types it loosely
  const create = hooks.createConnection.bind(agent)
  hooks.createConnection = (options, onCreated) =>
    create(options, (error, socket) => {
      if (!socket || socket.connecting) return onCreated?.(error, socket)
      Object.assign(socket, { connecting: true })
      onCreated?.(error, socket)
      // Node checks the socket in a tick that `onCreated` has just queued.
      process.nextTick(() => Object.assign(socket, { connecting: false }).emit('connect'))
    })
  return agent
}

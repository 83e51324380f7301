/** Carries TCP connections across the border of a network namespace, through Unix sockets. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

export type RelayAddress = { readonly path: string } | { readonly host: string; readonly port: number }

export interface Relay {
  /** 0 for a Unix socket. */
  readonly port: number
  close(): void
}

const options = { allowHalfOpen: true, noDelay: true }

const retryMs = 25

/**
 * Opens a relay. It retries a refused connection for up to `retryForMs`, and then closes the client's
 * connection. The retries cover the restart of a webhook server. Without them, the built-in controllers would
 * back off, and that delay would look like a bug in the user's controller.
 */
export async function openSandboxRelay(
  from: RelayAddress,
  target: () => RelayAddress,
  retryForMs = 0,
): Promise<Relay> {
  const clients = new Set<Socket>()
  const forward = async (client: Socket): Promise<void> => {
    for (let waitedMs = 0; waitedMs <= retryForMs && !client.destroyed; waitedMs += retryMs) {
      const upstream = connect({ ...target(), ...options })
      const isConnected = await once(upstream, 'connect').then(
        () => true,
        () => false,
      )
      if (isConnected) {
        upstream.on('error', () => client.destroy())
        upstream.pipe(client)
        client.pipe(upstream)
        if (client.destroyed) upstream.destroy()
        client.once('close', () => upstream.destroySoon())
        return
      }
      await pause(retryMs, undefined, { ref: false })
    }
    client.destroy()
  }
  const server: Server = createServer(options, (client) => {
    clients.add(client)
    client.on('error', () => {}).once('close', () => clients.delete(client))
    void forward(client)
  })
  await once(server.listen(from), 'listening')
  const address = server.address()
  return {
    port: typeof address === 'object' ? (address?.port ?? 0) : 0,
    close: () => {
      server.close()
      for (const client of clients) client.destroy()
    },
  }
}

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
 * Opens a relay. A connection is closed if its target refuses it for longer than `patienceMs`. The relay
 * waits for a restarting webhook server, because the built-in controllers would otherwise back off, and that
 * delay would look like a bug in the user's controller.
 */
export async function openSandboxRelay(
  from: RelayAddress,
  target: () => RelayAddress,
  patienceMs = 0,
): Promise<Relay> {
  const clients = new Set<Socket>()
  const forward = async (client: Socket): Promise<void> => {
    for (let waitedMs = 0; waitedMs <= patienceMs && !client.destroyed; waitedMs += retryMs) {
      const other = connect({ ...target(), ...options })
      if (await once(other, 'connect').catch(() => undefined)) {
        other
          .on('error', () => client.destroy())
          .pipe(client)
          .pipe(other)
        if (client.destroyed) other.destroy()
        client.once('close', () => other.destroySoon())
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

/** Carries TCP connections across the border of a network namespace, through Unix sockets. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'

export type Endpoint = { readonly path: string } | { readonly host: string; readonly port: number }

export interface Relay {
  /** 0 for a Unix socket. */
  readonly port: number
  close(): void
}

const options = { allowHalfOpen: true, noDelay: true }

/** A connection is closed if its target refuses it. */
export async function openRelay(from: Endpoint, target: () => Endpoint): Promise<Relay> {
  const clients = new Set<Socket>()
  const server: Server = createServer(options, (client) => {
    const other = connect({ ...target(), ...options })
    clients.add(client)
    client.on('error', () => {}).pipe(other)
    other.on('error', () => client.destroy()).pipe(client)
    client.once('close', () => {
      clients.delete(client)
      other.destroySoon()
    })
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

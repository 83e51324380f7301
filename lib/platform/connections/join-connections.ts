/** Pipes two connections into each other, to proxy an upgraded request. */
import type { ByteConnection } from '../network.ts'

/**
 * Copies in both directions until the connections end. What the client sends after the server has closed is
 * discarded. Closing the client's connection instead would reset it, and the client could lose the end of
 * the response (RFC 9112, 9.6).
 */
export async function joinConnections(client: ByteConnection, server: ByteConnection): Promise<void> {
  const cancel = (): void => {
    client.cancel()
    server.cancel()
  }
  // If the server's connection is broken, reading from it fails too, and that cancels both.
  const toServer = {
    write: (bytes: Uint8Array) => server.write(bytes).catch(() => {}),
    end: () => server.end(),
  }
  await Promise.all([copy(client, toServer).catch(cancel), copy(server, client).catch(cancel)])
}

async function copy(from: ByteConnection, to: Pick<ByteConnection, 'write' | 'end'>): Promise<void> {
  for (let chunk = await from.read(); chunk !== undefined; chunk = await from.read()) await to.write(chunk)
  to.end()
}

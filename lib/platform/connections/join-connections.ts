/** Pipes two connections into each other, to proxy an upgraded request. */
import type { ByteConnection } from '../network.ts'

/** Copies in both directions until the connections end. */
export async function joinConnections(client: ByteConnection, server: ByteConnection): Promise<void> {
  await Promise.all([copy(client, server), copy(server, client)])
}

async function copy(from: ByteConnection, to: ByteConnection): Promise<void> {
  try {
    for (;;) {
      const chunk = await from.read()
      if (!chunk) break
      await to.write(chunk)
    }
    to.end()
  } catch {
    from.cancel()
    to.cancel()
  }
}

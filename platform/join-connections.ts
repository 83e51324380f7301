/** Two connections as one pipe, for whoever passes an upgraded request on. */
import type { ByteConnection } from './network.ts'

/** Copies both ways until either side is done with both. */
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

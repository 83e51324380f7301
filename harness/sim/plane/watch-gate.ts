/** Makes an apiserver stale: its watch caches fall behind while its reads and writes reach the store. */
import { type Clock, sleep } from '../../../platform/clock.ts'
import type { StoreClient } from '../../../store/client/index.ts'

const pollMs = 100

/** From now on, the watches of `client` deliver nothing while the gate is closed. */
export function gateWatches(client: StoreClient, gate: { readonly isClosed: boolean }, clock: Clock): void {
  const open = client.watch.bind(client)
  client.watch = (request) => {
    const watch = open(request)
    return {
      read: async () => {
        const batch = await watch.read()
        while (batch && gate.isClosed) await sleep(clock, pollMs)
        return batch
      },
      requestProgress: () => watch.requestProgress(),
      cancel: () => watch.cancel(),
    }
  }
}

/** Makes an apiserver stale: its watch caches fall behind while its reads and writes reach the store. */
import { sleep } from '../../../../lib/platform/clock.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import type { StoreClient } from '../../../../store/client/index.ts'

const pollMs = 100
const lagMs = 15

/** From now on, the watches of `client` deliver nothing while the gate is closed. */
export function gateWatches(
  client: StoreClient,
  gate: { readonly isClosed: boolean },
  { clock, random }: Platform,
): void {
  const lags = random.fork('watch lags')
  const open = client.watch.bind(client)
  client.watch = (request) => {
    const watch = open(request)
    return {
      read: async () => {
        const batch = await watch.read()
        // There is no ordering guarantee between the caches of two kinds, so always skew them slightly.
        if (batch?.events.length && lags.int(3) === 0) await sleep(clock, lagMs)
        while (batch && gate.isClosed) await sleep(clock, pollMs)
        return batch
      },
      requestProgress: () => watch.requestProgress(),
      cancel: () => watch.cancel(),
    }
  }
}

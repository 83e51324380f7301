/** Checks automatic compaction: recent history stays readable, and older history is compacted. */
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import type { Random } from '../../../../lib/platform/random.ts'
import { type StoreClient, StoreError } from '../../../../store/client/index.ts'
import { bytesOf } from '../../../../store/model/key-space.ts'
import type { Simulation } from '../../run/simulation.ts'
import { retentionMs, type SimStoreCluster } from './cluster.ts'

const key = bytesOf('/retention')
const options = { timeoutMs: 500 }
const compactWithinMs = 30_000

export interface RetentionOptions {
  readonly random: Random
  readonly untilMs: number
  /** The highest rate of any member's clock. A fast clock shortens the retention. */
  readonly clockRateMax: number
}

export async function checkRetention(
  simulation: Simulation,
  store: SimStoreCluster,
  { random, untilMs, clockRateMax }: RetentionOptions,
): Promise<void> {
  const client = store.nativeClient(simulation.outside)
  const turn = async (): Promise<void> => {
    const startMs = simulation.world.nowMs
    const revision = await write(client)
    await simulation.sleep(random.int(retentionMs))
    const isGone = await isCompacted(client, revision)
    const ageMs = simulation.world.nowMs - startMs
    if (isGone && ageMs * clockRateMax < retentionMs)
      simulation.violate(
        'retention',
        `revision ${revision} was compacted after ${ageMs} of ${retentionMs} ms`,
      )
  }
  while (simulation.world.nowMs < untilMs) {
    await turn().catch((error: unknown) => {
      if (!(error instanceof StoreError)) throw error
      return simulation.sleep(random.int(100))
    })
  }
  let last: number | undefined
  await simulation.eventually('an automatic compaction', compactWithinMs, async () => {
    // Use a new client, because all the members that the first client knew may have been replaced.
    const current = store.nativeClient(simulation.outside)
    try {
      last ??= await write(current)
      return (await isCompacted(current, last - 1)) ? undefined : `revision ${last - 1} is readable`
    } finally {
      await current.close()
    }
  })
  sometimes('store: history is compacted automatically')
}

async function write(client: StoreClient): Promise<number> {
  const success = [{ type: 'put', key, value: key }] as const
  return (await client.txn({ compare: [], success, failure: [] }, options)).revision
}

async function isCompacted(client: StoreClient, revision: number): Promise<boolean> {
  try {
    await client.range({ key, revision }, options)
    return false
  } catch (error) {
    if (error instanceof StoreError && error.code === 'compacted') return true
    throw error
  }
}

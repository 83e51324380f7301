/**
 * How a run of the store ends, after it has recovered from its schedule. Healing everything before asking for
 * progress would hide a cluster that works only when it is whole (TigerBeetle's liveness mode), so one last
 * fault stays in force until the store has served through it.
 */
import type { Nemesis } from '../faults/nemesis.ts'
import { type Ending, endings } from '../scenario.ts'
import type { Simulation } from '../simulation.ts'
import type { StoreCluster } from './cluster.ts'

const serveWithinMs = 10_000
/** Longer than an election timeout. */
const campaignMs = 600
const key = new TextEncoder().encode('/ending')

export async function playEnding(
  ending: Ending,
  {
    simulation,
    store,
    nemesis,
  }: { readonly simulation: Simulation; readonly store: StoreCluster; readonly nemesis: Nemesis },
): Promise<void> {
  // Fewer than three members have none to spare.
  const played = store.names.length < 3 ? 'blackout' : ending
  const term = store.leader?.status?.term
  const end = nemesis.begin({
    ...endings[played],
    atMs: Math.round(simulation.world.nowMs),
    durationMs: serveWithinMs,
  })
  if (played === 'blackout') end()
  if (played === 'deaf follower' || played === 'bridge') await simulation.sleep(campaignMs)
  const client = store.nativeClient(simulation.outside)
  await simulation.eventually(`a read and a write despite a ${played}`, serveWithinMs, async () => {
    await client.range({ key }, { timeoutMs: 500 })
    await client.txn(
      { compare: [], success: [{ type: 'put', key, value: key }], failure: [] },
      { timeoutMs: 500 },
    )
    return undefined
  })
  end()
  const { commitIndex } = store
  await simulation.eventually(`all members after a ${played}`, serveWithinMs, () =>
    store.findLag(commitIndex),
  )
  if (played === 'deaf follower' && store.leader?.status?.term !== term)
    simulation.violate('stable leader', `one follower that heard no leader ended term ${term} for all`)
}

/**
 * The final fault of a store run, after recovery from its schedule. Removing all faults before requiring
 * progress would hide a cluster that works only when fully healthy (TigerBeetle's liveness mode), so this
 * fault stays active until the store has served requests.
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
  // Fewer than three members tolerate no failure.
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
    simulation.violate(
      'stable leader',
      `a follower that could not receive from the leader disrupted term ${term}`,
    )
}

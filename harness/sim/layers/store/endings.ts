/**
 * The final fault of a store run, after recovery from its schedule. Removing all faults before requiring
 * progress would hide a cluster that works only when fully healthy (TigerBeetle's liveness mode), so this
 * fault stays active until the store has served requests.
 */
import type { Nemesis } from '../../../../lib/faults/nemesis.ts'
import { messageOf } from '../../../../lib/platform/assert.ts'
import { defaultTuning, type MemberId } from '../../../../raft/index.ts'
import type { StoreClient, TxnRequest } from '../../../../store/client/index.ts'
import { type ScenarioEnding, endings, isHarmless } from '../../scenarios/scenario.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { SimStoreCluster } from './cluster.ts'

const serveWithinMs = 10_000
/**
 * How long to wait for a member to disrupt the leader by campaigning. It is longer than an election timeout.
 */
const campaignMs = 600
/** How many rounds `servesReliably` may try. The first rounds may still fail from the effects of a fault. */
const roundsMax = 4
const key = new TextEncoder().encode('/ending')
const write: TxnRequest = { compare: [], success: [{ type: 'put', key, value: key }], failure: [] }

export async function playEnding(
  ending: ScenarioEnding,
  {
    simulation,
    store,
    nemesis,
  }: { readonly simulation: Simulation; readonly store: SimStoreCluster; readonly nemesis: Nemesis },
): Promise<void> {
  for (const name of store.names)
    await serve(simulation, store.etcdClient(simulation.outside, [name]), `through ${name}`)
  await servesReliably(simulation, store)
  await releasesLog(simulation, store)
  // A cluster of fewer than three members tolerates no failure. It gets a blackout instead, and must serve
  // requests only after the blackout has ended.
  const played = store.names.length < 3 ? 'blackout' : ending
  const { id, term } = store.leader?.status ?? {}
  const requireService = async (): Promise<void> => {
    if (played === 'killed leader' && id) await abandonsLeader(simulation, store, id)
    if (isHarmless(played) || played === 'bridge') await simulation.sleep(campaignMs)
    await serve(simulation, store.nativeClient(simulation.outside), `despite a ${played}`)
  }
  await nemesis.during([endings[played]], async () => played === 'blackout' || requireService())
  if (played === 'blackout') await requireService()
  const { commitIndex } = store
  await simulation.eventually(`all members after a ${played}`, serveWithinMs, () =>
    store.findLag(commitIndex),
  )
  if (isHarmless(played) && store.leader?.status?.term !== term)
    simulation.violate('stable leader', `a ${played} disrupted term ${term}`)
}

/** Checks that no member waits for an election timeout, since a killed leader's port refuses connections. */
async function abandonsLeader(simulation: Simulation, store: SimStoreCluster, id: MemberId): Promise<void> {
  const { electionTimeoutMs, heartbeatMs } = { ...defaultTuning, ...store.tuning }
  await simulation.sleep(electionTimeoutMs - 2 * heartbeatMs)
  const name = store.names.find((each) => store.members.get(each)?.status?.leaderId === id)
  if (name)
    simulation.violate('liveness', `${name} waits for an election timeout after its leader was killed`)
}

async function serve(simulation: Simulation, client: StoreClient, how: string): Promise<void> {
  await simulation.eventually(`a read and a write ${how}`, serveWithinMs, async () => {
    await client.range({ key }, { timeoutMs: 500 })
    await client.txn(write, { timeoutMs: 500 })
    return undefined
  })
  await client.close()
}

/**
 * Checks that one round of concurrent requests succeeds without a retry. Retries would hide a request that
 * gets stuck.
 */
async function servesReliably(simulation: Simulation, store: SimStoreCluster): Promise<void> {
  const clients = store.names.slice(0, 3).map((name) => store.etcdClient(simulation.outside, [name]))
  const random = simulation.world.random.fork('healthy requests')
  const work = async (client: StoreClient): Promise<void> => {
    for (let count = 0; count < 4; count += 1) {
      await simulation.sleep(random.float() * 3)
      await Promise.all([client.txn(write, { timeoutMs: 500 }), client.range({ key }, { timeoutMs: 500 })])
    }
  }
  for (let round = 1; ; round += 1) {
    const failed = (await Promise.allSettled(clients.map(work))).find(
      (result) => result.status === 'rejected',
    )
    if (!failed) break
    if (round === roundsMax)
      simulation.violate('liveness', `a healthy cluster keeps failing requests: ${messageOf(failed.reason)}`)
    await simulation.sleep(campaignMs)
  }
  await Promise.all(clients.map((client) => client.close()))
}

/**
 * Checks that the members release old log entries. Only newly applied entries start a checkpoint, so the
 * check keeps writing while any member's log is too long.
 */
async function releasesLog(simulation: Simulation, store: SimStoreCluster): Promise<void> {
  const { snapshotEntries, catchUpEntries } = { ...defaultTuning, ...store.tuning }
  const client = store.nativeClient(simulation.outside)
  await simulation.eventually('the release of old log entries', 3 * serveWithinMs, async () => {
    const lengthOf = (name: string): number => {
      const status = store.members.get(name)?.status
      return status ? status.appliedIndex - status.firstIndex : 0
    }
    const name = store.names.find((each) => lengthOf(each) > 2 * snapshotEntries + catchUpEntries)
    if (name === undefined) return undefined
    for (let count = 0; count < 5; count += 1) await client.txn(write, { timeoutMs: 500 })
    return `${name} keeps ${lengthOf(name)} applied entries`
  })
  await client.close()
}

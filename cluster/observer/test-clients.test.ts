/** The observer's clients must measure a simulated store accurately and detect its violations. */
import t from 'tap'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ObservedFailover } from '../dashboard/index.ts'
import { RegisterCheck } from '../../harness/real/register-check.ts'
import { simIdentity } from '../../lib/platform/sim/index.ts'
import { createStoreClient, prefixEnd, type StoreClient } from '../../store/client/index.ts'
import { utf8Bytes, ClusterFixture } from '../../store/cluster.fixture.ts'
import { FailoverMeter } from './failover-meter.ts'
import { WriteTraffic } from './write-traffic.ts'

const { signal } = new AbortController()
const scratch = { key: utf8Bytes('/skedia/'), rangeEnd: prefixEnd(utf8Bytes('/skedia/')) }

async function setUp() {
  const cluster = new ClusterFixture({ seed: 1n })
  await cluster.start()
  const { world } = cluster
  const { platform } = world.startProcess({ name: 'supervisor', machine: world.machine('host') })
  const endpoints = cluster.members.map(({ name }) => ({ host: name, port: 2379 }))
  const connect = (): StoreClient =>
    createStoreClient(platform, { endpoints, tls: simIdentity('store ca', 'admin', []) })
  const store = connect()
  const keyCount = async () => (await cluster.settle(store.range(scratch))).count
  await keyCount()
  return { cluster, world, platform, store, connect, keyCount }
}

for (const isFaultKnown of [true, false]) {
  void t.test(`a failover lasts until writes resume (fault known: ${isFaultKnown})`, async (t) => {
    const { cluster, world, platform, store, keyCount } = await setUp()
    const traffic = new WriteTraffic(platform.clock, store)
    const meter = new FailoverMeter(platform.clock, traffic)
    let killedMs: number | undefined
    let failover: ObservedFailover | null = null
    for (let tick = 0; tick < 450; tick += 1) {
      const leader = cluster.members.find(({ member }) => member?.status().role === 'leader')
      const leadership = leader?.member && { leader: leader.name, term: leader.member.status().term }
      const startMs = platform.clock.monotonicMs()
      if (tick % 12 === 0)
        failover = meter.see({
          leadership,
          startMs,
          lastFaultMs: isFaultKnown ? killedMs : undefined,
          isTrafficOn: true,
        })
      if (tick === 55 && leader) {
        cluster.cutPower(leader, 1n)
        killedMs = startMs
      }
      if (tick % 110 === 0) void traffic.audit(signal)
      void traffic.write(signal)
      await world.run(20)
    }
    const flowsMs = Math.min(
      ...traffic
        .records()
        .slice(55)
        .map(({ ackedMs }) => ackedMs)
        .filter(isDefined),
    )
    const errorMs = Math.abs((failover?.durationMs ?? Infinity) - (flowsMs - (killedMs ?? 0)))
    t.ok(errorMs <= (isFaultKnown ? 1 : 20), `off by ${errorMs} ms`)
    t.match(traffic.takeReport(true), { lost: 0, duplicated: 0 })
    t.ok((await keyCount()) < 300, 'old keys are deleted')
    await cluster.settle(traffic.cleanUp())
    t.equal(await keyCount(), 0)
  })
}

void t.test('an acknowledged write that vanishes counts as lost, once', async (t) => {
  const { cluster, platform, store } = await setUp()
  const traffic = new WriteTraffic(platform.clock, store)
  await cluster.settle(traffic.write(signal))
  await cluster.settle(traffic.audit(signal))
  t.equal(traffic.lost, 0)
  await cluster.settle(store.txn({ compare: [], success: [{ type: 'delete', ...scratch }], failure: [] }))
  await cluster.settle(traffic.audit(signal))
  await cluster.settle(traffic.audit(signal))
  t.equal(traffic.lost, 1)
})

void t.test('stale reads from a member are detected', async (t) => {
  const { cluster, platform, store, connect } = await setUp()
  const suspect = connect()
  const check = new RegisterCheck(platform, {
    store,
    members: new Map([
      ['m1', store],
      ['m2', suspect],
    ]),
  })
  await cluster.settle(check.runRound(signal))
  t.ok(check.verdict.checked > 10)
  t.equal(check.verdict.violation, null)
  const { revision } = await cluster.settle(store.range(scratch))
  suspect.range = (request) => store.range({ ...request, revision })
  await cluster.settle(check.runRound(signal))
  t.type(check.verdict.violation, 'string')
})

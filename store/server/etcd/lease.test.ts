import t from 'tap'
import { HeaderOnly } from '../../etcd-protocol/header.ts'
import * as lease from '../../etcd-protocol/lease.ts'
import { bytesOfText, EtcdWorld, textOfBytes } from './etcd-world.fixture.ts'

const path = (method: string) => `/etcdserverpb.Lease/${method}`

class Leases {
  readonly world: EtcdWorld
  constructor(world: EtcdWorld) {
    this.world = world
  }

  grant(ttl: number, id?: string) {
    const messages = [lease.LeaseGrantRequest, lease.LeaseGrantResponse] as const
    return this.world.at().unary(path('LeaseGrant'), messages, { ttl, id })
  }

  revoke(id: string) {
    return this.world.at().unary(path('LeaseRevoke'), [lease.LeaseIdRequest, HeaderOnly], { id })
  }

  timeToLive(id: string) {
    const messages = [lease.LeaseTimeToLiveRequest, lease.LeaseTimeToLiveResponse] as const
    return this.world.at().unary(path('LeaseTimeToLive'), messages, { id, keys: true })
  }
}

async function start(seed: bigint) {
  const world = new EtcdWorld({ seed, members: 1 })
  await world.start()
  return new Leases(world)
}

void t.test(
  'a lease has a generated or client-chosen id, lists its keys, and deletes them when revoked',
  async (t) => {
    const leases = await start(1n)
    const own = await leases.grant(60)
    t.match(own, { ttl: 60, error: '', header: { revision: 1 } })
    t.match(own.id, /^[0-7][0-9a-f]{15}$/, 'positive as an int64')
    const chosen = await leases.grant(30, 'fffffffffffffffe')
    t.equal(chosen.id, 'fffffffffffffffe')
    await t.rejects(leases.grant(30, chosen.id), { code: 9, message: 'etcdserver: lease already exists' })
    await t.rejects(leases.grant(9_000_000_001), { code: 11, message: 'etcdserver: too large lease TTL' })
    await leases.world.put('a', '1', { lease: chosen.id })
    const reported = await leases.timeToLive(chosen.id)
    t.match(reported, { id: chosen.id, grantedTtl: 30 })
    t.ok(reported.ttl > 20 && reported.ttl <= 30)
    t.same(reported.keys.map(textOfBytes), ['a'])
    t.match((await leases.world.range({ key: bytesOfText('a') })).kvs, [{ lease: chosen.id }])
    const messages = [HeaderOnly, lease.LeaseLeasesResponse] as const
    const all = await leases.world.at().unary(path('LeaseLeases'), messages, {})
    t.same(new Set(all.leases.map(({ id }) => id)), new Set([own.id, chosen.id]))
    t.match(await leases.revoke(chosen.id), { header: { revision: 3 } })
    t.equal((await leases.world.range({ key: bytesOfText('a') })).count, 0)
    t.match(await leases.timeToLive(chosen.id), { ttl: -1, grantedTtl: 0, keys: [] })
    await t.rejects(leases.revoke(chosen.id), { code: 5, message: 'etcdserver: requested lease not found' })
  },
)

void t.test('a keep-alive stream renews a lease and returns a TTL of 0 for a missing one', async (t) => {
  const leases = await start(2n)
  const { id } = await leases.grant(5)
  const call = leases.world.at().stream(path('LeaseKeepAlive'))
  const responders = () => call.sent.map((message) => lease.LeaseKeepAliveResponse.decode(message))
  const renew = async (which: string) => {
    const before = call.sent.length
    call.onMessage(lease.LeaseIdRequest.encode({ id: which }))
    await leases.world.at().until(() => call.sent.length > before)
  }
  for (let i = 0; i < 4; i += 1) {
    await leases.world.cluster.world.runUntil(() => false, 3_000)
    await renew(id)
  }
  t.match(await leases.timeToLive(id), { grantedTtl: 5 })
  await renew('0000000000000077')
  t.match(responders()[0], { id, ttl: 5 })
  t.match(responders()[4], { id: '0000000000000077', ttl: 0 })
  call.onMessage(lease.LeaseIdRequest.encode({ id }))
  call.onEnd()
  t.equal(call.status, undefined, 'the stream ends after its last response')
  await leases.world.at().until(() => call.status !== undefined)
  t.equal(call.status?.code, 0)
  t.equal(call.sent.length, 6)
})

void t.test('a lease that is not renewed expires with its keys', async (t) => {
  const leases = await start(3n)
  const { id } = await leases.grant(2)
  await leases.world.put('a', '1', { lease: id })
  await leases.world.cluster.world.runUntil(() => false, 4_000)
  t.match(await leases.world.range({ key: bytesOfText('a') }), { count: 0, header: { revision: 3 } })
})

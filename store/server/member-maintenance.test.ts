import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { silentLog } from '../../lib/platform/log.ts'
import { EtcdRangeRequest, EtcdRangeResponse } from '../etcd-protocol/kv.ts'
import { bytesOfText, EtcdWorld, textOfBytes } from './etcd/etcd-world.fixture.ts'

void t.test('a member logs that it is ready once, and not before it has a quorum', async (t) => {
  const ready: string[] = []
  const { cluster } = new EtcdWorld({
    seed: 1n,
    platform: (platform, name) => {
      const info = (message: string) => message === 'ready to serve client requests' && ready.push(name)
      return { ...platform, log: { ...silentLog, info } }
    },
  })
  const expected = [[], ['m1', 'm2'], ['m1', 'm2', 'm3']]
  for (const [index, member] of cluster.members.entries()) {
    await cluster.startMember(member)
    await cluster.world.run(5_000)
    t.same(ready.sort(), expected[index])
  }
})

void t.test(
  'after a crash, the first serializable read of a single member sees its last write',
  async (t) => {
    const world = new EtcdWorld({ seed: 2n, members: 1, config: { tls: undefined } })
    const { cluster } = world
    const only = await world.start()
    await world.put('foo', 'bar')
    await cluster.settle(defined(only.member, 'member').close())
    await cluster.startMember(only)
    await cluster.waitForLeader()
    await world.put('foo', 'bar2')
    cluster.kill(only)
    await cluster.restart(only)
    const { network } = cluster.world.startProcess({
      name: 'c',
      machine: cluster.world.machine('c'),
    }).platform
    const channel = network.grpcChannel({
      address: { host: 'm1', port: 2379 },
      connectTimeoutMs: 1000,
      messageBytesMax: 1000,
    })
    const request = EtcdRangeRequest.encode({ key: bytesOfText('foo'), serializable: true })
    const { kvs } = EtcdRangeResponse.decode(
      await cluster.settle(channel.unary('/etcdserverpb.KV/Range', request)),
    )
    t.equal(textOfBytes(kvs[0]?.value), 'bar2')
  },
)

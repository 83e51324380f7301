import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { utf8Bytes, ClusterFixture, putTransaction, utf8Text } from '../cluster.fixture.ts'
import { rangeConformance } from './conformance/range.conformance.ts'
import type { StoreUnderTest } from './conformance/store-under-test.fixture.ts'
import { txnConformance } from './conformance/txn.conformance.ts'
import { watchConformance } from './conformance/watch.conformance.ts'
import { withKeyPrefix } from './key-prefix.ts'

t.setTimeout(240_000)

let seed = 300n

async function prefixed(): Promise<StoreUnderTest> {
  seed += 1n
  const cluster = new ClusterFixture({ seed, members: 1 })
  await cluster.start()
  await cluster.waitForLeader()
  await cluster.waitUntilFormed()
  let clients = 0
  const connect = () => {
    clients += 1
    return withKeyPrefix(cluster.client(`client-${clients}`), { from: '/test', to: '/other/place' })
  }
  const client = connect()
  const { platform } = cluster.world.startProcess({ name: 'test', machine: cluster.world.machine('test') })
  const member = defined(cluster.members[0], 'member')
  return {
    client,
    connect,
    clock: platform.clock,
    prefix: '/test/',
    settle: (promise) => cluster.settle(promise, 300_000),
    members: 1,
    kill: async () => cluster.kill(member),
    restart: () => cluster.restart(member),
    close: () => cluster.settle(client.close()),
  }
}

const name = 'a store under another prefix'
rangeConformance(name, prefixed)
txnConformance(name, prefixed)
watchConformance(name, prefixed)

void t.test('keys under the prefix are remapped, and other keys are unchanged', async (t) => {
  const cluster = new ClusterFixture({ seed: 400n, members: 1 })
  await cluster.start()
  const client = cluster.client()
  const prefixedClient = withKeyPrefix(client, { from: '/registry', to: '/k8s/one' })
  await cluster.settle(prefixedClient.txn(putTransaction('/registry/pods/a', '1')))
  await cluster.settle(prefixedClient.txn(putTransaction('compact_rev_key', '2')))
  const all = await cluster.settle(client.range({ key: utf8Bytes('\0'), rangeEnd: Uint8Array.of(0) }))
  t.same(
    all.kvs.map((kv) => utf8Text(kv.key)),
    ['/k8s/one/pods/a', 'compact_rev_key'],
  )
  await cluster.settle(prefixedClient.close())
})

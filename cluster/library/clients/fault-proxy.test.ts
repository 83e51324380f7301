import t from 'tap'
import { resources, startCluster } from '../../../cli/exports/index.ts'

const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 0 })
t.teardown(() => cluster.close())
const admin = cluster.client.resource(resources.configMaps, 'default')

t.test(
  'a stale apiserver refuses a streaming list, so that client-go falls back to a stale one',
  async (t) => {
    const { client, faults } = await cluster.connect()
    const maps = client.resource(resources.configMaps, 'default')
    const streaming = { sendInitialEvents: true, resourceVersionMatch: 'NotOlderThan' } as const
    const { metadata } = await admin.create({ metadata: { name: 'a' } })
    await admin.delete('a')
    faults.staleCache(metadata.resourceVersion ?? '')
    await t.rejects(maps.watch(streaming), { code: 422 })
    t.equal((await maps.list({ resourceVersion: '0', fieldSelector: 'metadata.name=a' })).items.length, 1)
    faults.heal()
    ;(await maps.watch(streaming)).cancel()
  },
)

t.test('a write that changes nothing is not hit, even after another client has written', async (t) => {
  const { client, faults } = await cluster.connect()
  const maps = client.resource(resources.configMaps, 'default')
  await admin.create({ metadata: { name: 'b' }, data: { a: '1' } })
  await (await maps.watch({ fieldSelector: 'metadata.name=b' })).read()
  const fault = faults.loseResponse()
  await maps.patch('b', { data: { a: '1' } }, { type: 'merge' })
  t.notOk(fault.hasFired)
  await t.rejects(maps.patch('b', { data: { a: '2' } }, { type: 'merge' }), { code: 504 })
})

/** Tests ResourceQuota admission through the API. */
import t from 'tap'
import { StoreError, type TxnRequest } from '../../store/client/store-client.ts'
import { ServerWorld } from '../server.fixture.ts'

const core = '/api/v1/namespaces/default'

async function limited(hard: object, used: object): Promise<ServerWorld> {
  const world = await new ServerWorld(11n).start('a1')
  await world.start('a2')
  const quota = { apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'few' }, spec: { hard } }
  const made = await world.call('POST', `${core}/resourcequotas`, quota)
  const withStatus = { ...made.json, status: { hard, used } }
  await world.call('PUT', `${core}/resourcequotas/few/status`, withStatus)
  return world
}

void t.test('concurrent writes through two API servers never exceed the quota', async (t) => {
  const world = await limited({ 'count/configmaps': '5' }, { 'count/configmaps': '0' })
  const responses = await Promise.all(
    Array.from({ length: 16 }, (_, index) => {
      const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: `c${index}` } }
      return world.call('POST', `${core}/configmaps`, object, { server: `a${1 + (index % 2)}` })
    }),
  )
  t.equal(responses.filter(({ status }) => status === 201).length, 5)
  const refused = responses.find(({ status }) => status === 403)
  t.match(
    refused?.json['message'],
    /^configmaps "c\d+" is forbidden: exceeded quota: few, requested: count\/configmaps=1, used: count\/configmaps=5, limited: count\/configmaps=5$/,
  )
  await world.close()
})

void t.test('a dry run is checked against the quota but not charged', async (t) => {
  const world = await limited(
    { services: '1', 'services.nodeports': '0' },
    { services: '0', 'services.nodeports': '0' },
  )
  const service = (type: string) => ({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 's' },
    spec: { type, ports: [{ port: 80 }] },
  })
  const dry = await world.call('POST', `${core}/services?dryRun=All`, service('ClusterIP'))
  t.equal(dry.status, 201)
  t.equal((await world.call('POST', `${core}/services?dryRun=All`, service('NodePort'))).status, 403)
  const made = await world.call('POST', `${core}/services`, service('ClusterIP'))
  t.equal(made.status, 201)
  const patch = { spec: { type: 'NodePort' } }
  const headers = { 'content-type': 'application/merge-patch+json' }
  const grown = await world.call('PATCH', `${core}/services/s`, patch, { headers })
  t.match(grown.json['message'], /exceeded quota: few, requested: services.nodeports=1/)
  const quota = await world.call('GET', `${core}/resourcequotas/few`)
  t.same(quota.json['status']?.['used'], { services: '1', 'services.nodeports': '0' })
  await world.close()
})

void t.test('a lost charge is not mistaken for an equal one of another server', async (t) => {
  const world = await limited({ 'count/configmaps': '1' }, { 'count/configmaps': '0' })
  const txn = world.store.txn.bind(world.store)
  const isCharge = ({ success }: TxnRequest): boolean =>
    success.some((each) => each.type === 'put' && Buffer.from(each.key).includes('/resourcequotas/'))
  let isFirst = true
  world.store.txn = async (request) => {
    if (!isFirst || !isCharge(request)) return txn(request)
    isFirst = false
    // The other server writes the same quota, but not this server's fence.
    await txn({ ...request, success: request.success.slice(0, 1) })
    throw new StoreError('unknown-outcome', 'lost')
  }
  const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' } }
  t.equal((await world.call('POST', `${core}/configmaps`, object)).status, 403)
  await world.close()
})

void t.test(
  'a create that is refused as a duplicate, or for its resourceVersion, is not charged',
  async (t) => {
    const world = await limited({ 'count/configmaps': '3' }, { 'count/configmaps': '0' })
    const create = async (metadata: object) =>
      (await world.call('POST', `${core}/configmaps`, { apiVersion: 'v1', kind: 'ConfigMap', metadata }))
        .status
    t.equal(await create({ name: 'a' }), 201)
    t.same([await create({ name: 'a' }), await create({ name: 'a' })], [409, 409])
    t.equal(await create({ name: 'b', resourceVersion: '7' }), 400)
    t.same(
      [await create({ name: 'b' }), await create({ name: 'c' }), await create({ name: 'd' })],
      [201, 201, 403],
    )
    await world.close()
  },
)

import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

const collection = '/api/v1/namespaces/default/configmaps'

void t.test('the deletion of a collection stops when its request has timed out', async (t) => {
  const world = await new ServerWorld(9n).start()
  for (const name of ['a', 'b']) await world.call('POST', collection, { metadata: { name } })
  const held = Promise.withResolvers<void>()
  const txn = world.store.txn.bind(world.store)
  world.store.txn = (...args) => held.promise.then(() => txn(...args))
  t.equal((await world.call('DELETE', `${collection}?timeout=1s`)).status, 504)
  held.resolve()
  await world.world.run(1000)
  t.equal((await world.call('GET', `${collection}/a`)).status, 404)
  t.equal((await world.call('GET', `${collection}/b`)).status, 200)
})

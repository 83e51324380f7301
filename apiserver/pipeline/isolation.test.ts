import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

t.test('an apiserver that reaches no member is unready, and then sends its clients away', async (t) => {
  const servers = new ServerWorld(1n)
  let isConnected = true
  Object.assign(servers.store, { isConnected: () => isConnected })
  await servers.start()
  const watch = await servers.open('GET', '/api/v1/pods?watch=true')
  isConnected = false
  t.equal((await servers.call('GET', '/readyz')).status, 500)
  t.equal(await servers.settle(watch.read(), 5000), undefined)
  t.match(await servers.call('GET', '/api/v1/pods'), { status: 503, headers: { connection: 'close' } })
  t.equal((await servers.call('GET', '/livez')).status, 200)
  isConnected = true
  t.equal((await servers.call('GET', '/api/v1/pods')).status, 200)
})

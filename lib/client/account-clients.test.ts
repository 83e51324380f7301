import t from 'tap'
import { pods } from '../api/core/pod.ts'
import { tooManyRequests } from '../api/meta/status.ts'
import { createAccountClients } from './account-clients.ts'
import { TestWorld } from './testing/world.ts'

t.test('a token request is shared, and ends when the last request that needs it is aborted', async (t) => {
  const world = await new TestWorld(1n).serve(1)
  const { process, client: root } = world.client('c1')
  let requestCount = 0
  world.api.intercept = () => {
    requestCount += 1
    return { type: 'refuse', error: tooManyRequests(1) }
  }
  const options = {
    root,
    namespace: 'kube-system',
    servers: ['http://a1:6443'],
    certificateAuthority: undefined,
    userAgent: 'test',
  }
  const client = createAccountClients(process.platform, options).for('account').resource(pods, 'default')
  const first = new AbortController()
  const second = new AbortController()
  const outcomes = [first, second].map(({ signal }) =>
    client.get('web', { signal }).catch((error: unknown) => error),
  )
  await world.run(500)
  t.equal(requestCount, 1)
  first.abort('first')
  await world.until(() => requestCount === 2, 'a retry for the second request')
  second.abort('second')
  await world.run(30_000)
  t.equal(requestCount, 2)
  t.same(await Promise.all(outcomes), ['first', 'second'])
})

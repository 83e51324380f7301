import t from 'tap'
import { pods } from '../api/core/pod.ts'
import { tooManyRequests } from '../api/meta/status.ts'
import { createAccountClients } from './account-clients.ts'
import { testWorld } from './testing/world.ts'

t.test('a token request is shared, and ends when the last request that needs it is aborted', async (t) => {
  const base = await testWorld(1n, 1)
  const { process, client: root } = base.client('c1')
  let requestCount = 0
  base.cluster.intercept = () => {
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
  const [first, second] = [new AbortController(), new AbortController()]
  const outcomes = [first, second].map(({ signal }) =>
    client.get('web', { signal }).catch((error: unknown) => error),
  )
  await base.world.run(500)
  t.equal(requestCount, 1)
  first.abort('first')
  await base.until(() => requestCount === 2, 'a retry for the second request')
  second.abort('second')
  await base.world.run(30_000)
  t.equal(requestCount, 2)
  t.same(await Promise.all(outcomes), ['first', 'second'])
})

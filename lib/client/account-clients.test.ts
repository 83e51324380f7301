import t from 'tap'
import { pods } from '../api/core/pod.ts'
import { serviceAccounts } from '../api/core/service-account.ts'
import { ApiError, conflict, forbidden, notFound, tooManyRequests } from '../api/meta/status.ts'
import { createAccountClients } from './account-clients.ts'
import type { ClientPlatform, ComponentClient } from './api-client.ts'
import { TestWorld } from './testing/world.ts'

function podsOfAccount(platform: ClientPlatform, root: ComponentClient) {
  const options = {
    root,
    namespace: 'kube-system',
    servers: ['http://a1:6443'],
    certificateAuthority: undefined,
    userAgent: 'test',
  }
  return createAccountClients(platform, options).for('account').resource(pods, 'default')
}

t.test('a token request is shared, and ends when the last request that needs it is aborted', async (t) => {
  const world = await new TestWorld(1n).serve(1)
  const { process, client: root } = world.client('c1')
  let requestCount = 0
  world.api.intercept = () => {
    requestCount += 1
    return { type: 'refuse', error: tooManyRequests(1) }
  }
  const client = podsOfAccount(process.platform, root)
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

for (const error of [
  notFound(serviceAccounts, 'account'),
  conflict(serviceAccounts, 'account'),
  forbidden(serviceAccounts, 'account', 'no'),
])
  t.test(`a token that is refused with ${error.code} says nothing about the object`, async (t) => {
    const world = await new TestWorld(1n).serve(1)
    const { process, client: root } = world.client('c1')
    world.api.intercept = () => ({ type: 'refuse', error })
    const outcome = podsOfAccount(process.platform, root)
      .get('web')
      .catch((failure: unknown) => failure)
    await world.run(500)
    t.notOk((await outcome) instanceof ApiError)
    t.match(await outcome, { maybeDelivered: false, message: `kube-system/account: ${error.message}` })
  })

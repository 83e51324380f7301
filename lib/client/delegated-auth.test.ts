import t from 'tap'
import type { HttpRequest } from '../platform/network.ts'
import { createNodePlatform } from '../platform/node/platform.ts'
import { createApiClient } from './create-client.ts'
import { DelegatedAuth } from './delegated-auth.ts'

t.test('reviews are cached until they expire, and a failed review denies access', async (t) => {
  const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
  const state = { nowMs: 0, reviews: 0, allowed: false, status: 201 }
  const review = async (request: HttpRequest) => {
    state.reviews += 1
    const authenticated = new TextDecoder().decode(await request.body.read()).includes('"token":"good"')
    const status = { authenticated, user: { username: 'scraper' }, allowed: state.allowed }
    return {
      status: state.status,
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ metadata: {}, status }),
    }
  }
  const server = await platform.network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls: undefined,
    handler: { request: review },
  })
  const client = createApiClient(platform, {
    servers: [`http://127.0.0.1:${server.address.port}`],
    userAgent: 'test',
  })
  t.teardown(async () => {
    client.close()
    await server.close()
  })
  const auth = new DelegatedAuth(
    { ...platform, clock: { ...platform.clock, monotonicMs: () => state.nowMs } },
    client,
  )
  const statusOf = async (authorization: string, peer?: HttpRequest['peer']) => {
    const request = { headers: { authorization }, peer, signal: new AbortController().signal }
    return (
      (await auth.check(request, [{ nonResourceAttributes: { verb: 'get', path: '/metrics' } }]))?.status ??
      200
    )
  }

  t.same([await statusOf(''), await statusOf('Bearer bad'), await statusOf('Bearer good')], [401, 401, 403])
  state.allowed = true
  t.same([await statusOf('Bearer good'), state.reviews], [403, 3], 'the denial is cached')
  state.nowMs += 30_000
  t.same([await statusOf('Bearer good'), await statusOf('Bearer good'), state.reviews], [200, 200, 4])
  state.nowMs += 300_000
  state.status = 403
  t.equal(await statusOf('Bearer good'), 500)
  t.equal(await statusOf('', { commonName: 'admin', organizations: ['system:masters'] }), 200)
})

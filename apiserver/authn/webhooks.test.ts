import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { ServerWorld } from '../server.fixture.ts'

interface Review {
  readonly kind: string
  readonly spec: {
    readonly token?: string
    readonly user?: string
    readonly resourceAttributes?: { readonly verb: string; readonly resource: string }
  }
}

/** A webhook that authenticates token `abc` as joe, lets joe get pods, and denies all access to secrets. */
function response({ kind, spec }: Review): object {
  if (kind === 'TokenReview')
    return spec.token === 'abc'
      ? {
          authenticated: true,
          user: { username: 'joe', groups: ['devs'] },
          audiences: ['https://kubernetes.default.svc'],
        }
      : { authenticated: false }
  const { verb, resource } = spec.resourceAttributes ?? { verb: '', resource: '' }
  if (resource === 'secrets') return { allowed: false, denied: true, reason: 'they are secret' }
  return { allowed: spec.user === 'joe' && verb === 'list' && resource === 'pods' }
}

void t.test('delegates authentication and authorization to webhooks', async (t) => {
  const sim = new SimWorld(62n)
  const webhook = { url: 'http://guard:8080/review', tls: {}, version: 'v1' } as const
  const world = new ServerWorld(sim)
  const access = {
    authentication: { webhook: { ...webhook, cacheTtlMs: 60_000 } },
    authorization: [
      { type: 'Webhook', ...webhook, authorizedTtlMs: 60_000, unauthorizedTtlMs: 60_000 },
      { type: 'RBAC' },
    ],
  } as const
  const received: string[] = []
  const listener = await world.settle(
    world.platformOn('guard').network.listenHttp({
      address: { host: 'guard', port: 8080 },
      tls: undefined,
      handler: {
        request: async (request) => {
          const chunk = await request.body.read()
          const review: Review = JSON.parse(new TextDecoder().decode(chunk))
          received.push(review.kind)
          return { status: 200, headers: {}, body: JSON.stringify({ ...review, status: response(review) }) }
        },
      },
    }),
  )
  await world.start('a1', access)
  const get = async (resource: string, token = 'abc') => {
    const headers = { authorization: `Bearer ${token}` }
    return await world.call('GET', `/api/v1/namespaces/default/${resource}`, undefined, { user: '', headers })
  }
  t.equal((await get('pods')).status, 200)
  t.equal((await get('configmaps')).status, 403)
  t.match((await get('secrets')).json['message'], /they are secret/)
  t.equal((await get('pods', 'other')).status, 401)
  t.equal((await world.call('GET', '/api/v1/namespaces/default/secrets')).status, 200, 'masters pass')
  const before = received.length
  t.equal((await get('pods')).status, 200)
  t.equal(received.length, before, 'responses are cached')
  await world.settle(listener.close())
  await world.world.run(61_000)
  t.equal((await get('pods')).status, 401, 'the webhook is unreachable')
  await world.close()
})

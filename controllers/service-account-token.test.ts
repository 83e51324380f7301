import t from 'tap'
import { secrets } from '../lib/api/core/secret.ts'
import { serviceAccounts } from '../lib/api/core/service-account.ts'
import type { Secret, ServiceAccount, Unsaved } from '../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../lib/api/testing/persisted-meta.ts'
import { planTokenSecret, tokenSecretType } from './service-account-token.ts'
import { ClusterWorld } from './testing/cluster-world.ts'

const account: ServiceAccount = persisted<Unsaved<ServiceAccount>>({
  apiVersion: 'v1',
  kind: 'ServiceAccount',
  metadata: persistedMeta({ name: 'robot', namespace: 'default', uid: 'uid-robot' }),
})
const secret: Secret = persisted<Unsaved<Secret>>({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: persistedMeta({
    name: 'tok',
    namespace: 'default',
    annotations: { 'kubernetes.io/service-account.name': 'robot' },
  }),
  type: tokenSecretType,
})
const plan = (options: { secret?: Secret; account?: ServiceAccount | undefined }) =>
  planTokenSecret({ secret, account, rootCa: 'CA', sign: (claims) => `signed ${claims.sub}`, ...options })

t.test('a token Secret is populated once and deleted with its ServiceAccount', (t) => {
  const filled = plan({})
  if (filled.type !== 'update') throw new Error('expected an update')
  t.equal(atob(filled.secret.data?.token ?? ''), 'signed system:serviceaccount:default:robot')
  t.equal(atob(filled.secret.data?.['ca.crt'] ?? ''), 'CA')
  t.equal(filled.secret.metadata.annotations?.['kubernetes.io/service-account.uid'], 'uid-robot')
  t.equal(plan({ secret: filled.secret }).type, 'none')
  t.equal(plan({ secret: filled.secret, account: undefined }).type, 'delete')
  const another = { ...account, metadata: { ...account.metadata, uid: 'uid-other' } }
  t.equal(plan({ secret: filled.secret, account: another }).type, 'delete')
  t.equal(plan({ secret: { ...secret, type: 'Opaque' }, account: undefined }).type, 'none')
  t.end()
})

t.test('the token of a recreated ServiceAccount is kept while the cache shows the earlier one', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['serviceaccount-token-controller'] })
  const { api } = world
  api.set(serviceAccounts, account)
  await world.run(3000)
  const recreated = { ...account, metadata: { ...account.metadata, uid: 'uid-new' } }
  api.silenceWatches(serviceAccounts)
  api.set(serviceAccounts, recreated)
  const annotations = { ...secret.metadata.annotations, 'kubernetes.io/service-account.uid': 'uid-new' }
  api.set(secrets, { ...secret, metadata: { ...secret.metadata, annotations } })
  await world.run(3000)
  t.ok(api.get(secrets, 'default', 'tok')?.data?.['token'])
})

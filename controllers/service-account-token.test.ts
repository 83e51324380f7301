import t from 'tap'
import type { Secret, ServiceAccount } from '../api/persisted.ts'
import { persistedMeta } from '../api/testing/persisted-meta.ts'
import { planTokenSecret, tokenSecretType } from './service-account-token.ts'

const account: ServiceAccount = {
  apiVersion: 'v1',
  kind: 'ServiceAccount',
  metadata: persistedMeta({ name: 'robot', namespace: 'default', uid: 'uid-robot' }),
}
const secret: Secret = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: persistedMeta({
    name: 'tok',
    namespace: 'default',
    annotations: { 'kubernetes.io/service-account.name': 'robot' },
  }),
  type: tokenSecretType,
}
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

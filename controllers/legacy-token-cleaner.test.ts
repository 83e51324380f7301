import t from 'tap'
import { formatApiTime } from '../lib/api/meta/time.ts'
import type { Secret, ServiceAccount, Unsaved } from '../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../lib/api/testing/persisted-meta.ts'
import { invalidSinceLabel, lastUsedLabel, planToken, unusedMs } from './legacy-token-cleaner.ts'
import { epochMs, testPod } from './testing/objects.ts'

const account: ServiceAccount = persisted<Unsaved<ServiceAccount>>({
  apiVersion: 'v1',
  kind: 'ServiceAccount',
  metadata: persistedMeta({ name: 'default', namespace: 'default', uid: 'uid-sa' }),
  secrets: [{ name: 'token' }],
})

function tokenWith(labels: Readonly<Record<string, string>> = {}): Secret {
  const annotations = { 'kubernetes.io/service-account.uid': 'uid-sa' }
  const metadata = persistedMeta({
    name: 'token',
    creationTimestamp: formatApiTime(epochMs),
    annotations,
    labels,
  })
  return persisted<Unsaved<Secret>>({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata,
    type: 'kubernetes.io/service-account-token',
  })
}

t.test('a token that is unused for a year is invalidated, and deleted a year later', (t) => {
  const nowMs = epochMs + 3 * unusedMs
  const plan = (labels: Readonly<Record<string, string>>, more = {}) =>
    planToken({ secret: tokenWith(labels), account, pods: [], nowMs, ...more })
  t.equal(plan({}), 'mark')
  t.equal(plan({ [lastUsedLabel]: formatApiTime(nowMs - unusedMs / 2).slice(0, 10) }), 'keep')
  t.equal(plan({ [invalidSinceLabel]: formatApiTime(nowMs - unusedMs / 2).slice(0, 10) }), 'keep')
  t.equal(plan({ [invalidSinceLabel]: formatApiTime(epochMs + unusedMs).slice(0, 10) }), 'delete')
  t.equal(plan({}, { nowMs: epochMs + unusedMs / 2 }), 'keep', 'too young')
  t.equal(plan({}, { account: { ...account, secrets: [] } }), 'keep', 'it was created manually')
  const pods = [testPod({ name: 'p', spec: { volumes: [{ name: 'v', secret: { secretName: 'token' } }] } })]
  t.equal(plan({}, { pods }), 'keep', 'a pod mounts it')
  t.end()
})

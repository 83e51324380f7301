import t from 'tap'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type { ReplicaSet, Unsaved } from '../../lib/api/persisted.ts'
import { persisted } from '../../lib/api/testing/persisted-meta.ts'
import { testPod } from '../testing/objects.ts'
import { planAdoption } from './adoption.ts'

const owner: ReplicaSet = persisted<Unsaved<ReplicaSet>>({
  apiVersion: 'apps/v1',
  kind: 'ReplicaSet',
  metadata: { name: 'web', namespace: 'default', uid: 'uid-web', resourceVersion: '1' },
})
const other: ReplicaSet = { ...owner, metadata: { ...owner.metadata, uid: 'uid-other' } }
const selector = labelSelectorFrom({ matchLabels: { app: 'web' } })
const labels = { app: 'web' }
const ownedBy = (object: ReplicaSet) => ({ owner: { object, resource: replicaSets } })
const candidates = [
  testPod({ name: 'mine', labels, ...ownedBy(owner) }),
  testPod({ name: 'strayed', labels: { app: 'db' }, ...ownedBy(owner) }),
  testPod({ name: 'orphan', labels }),
  testPod({ name: 'dying-orphan', labels, deleted: true }),
  testPod({ name: 'foreign', labels, ...ownedBy(other) }),
  testPod({ name: 'stranger', labels: { app: 'db' } }),
]
const names = (list: readonly { metadata: { name?: string | undefined } }[]) =>
  list.map(({ metadata }) => metadata.name)

t.test('matching orphans are adopted, non-matching objects released, and foreign ones ignored', (t) => {
  const claims = planAdoption(owner, selector, candidates)
  t.same(
    [names(claims.owned), names(claims.adopt), names(claims.release)],
    [['mine'], ['orphan'], ['strayed']],
  )
  t.end()
})

t.test('an owner that is being deleted neither adopts nor releases', (t) => {
  const leaving = { ...owner, metadata: { ...owner.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } }
  const claims = planAdoption(leaving, selector, candidates)
  t.same([names(claims.owned), names(claims.adopt), names(claims.release)], [['mine'], [], []])
  t.end()
})

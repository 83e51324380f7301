import t from 'tap'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import { notFound } from '../../lib/api/meta/status.ts'
import type { ReplicaSet } from '../../lib/api/persisted.ts'
import { podOf } from '../testing/objects.ts'
import { adoptAndRelease, planAdoption } from './adoption.ts'
import type { ControllerContext } from './controller.ts'

const owner: ReplicaSet = {
  apiVersion: 'apps/v1',
  kind: 'ReplicaSet',
  metadata: { name: 'web', namespace: 'default', uid: 'uid-web', resourceVersion: '1' },
}
const other: ReplicaSet = { ...owner, metadata: { ...owner.metadata, uid: 'uid-other' } }
const selector = labelSelectorFrom({ matchLabels: { app: 'web' } })
const labels = { app: 'web' }
const ownedBy = (object: ReplicaSet) => ({ owner: { object, resource: replicaSets } })
const candidates = [
  podOf({ name: 'mine', labels, ...ownedBy(owner) }),
  podOf({ name: 'strayed', labels: { app: 'db' }, ...ownedBy(owner) }),
  podOf({ name: 'orphan', labels }),
  podOf({ name: 'dying-orphan', labels, deleted: true }),
  podOf({ name: 'foreign', labels, ...ownedBy(other) }),
  podOf({ name: 'stranger', labels: { app: 'db' } }),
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

t.test('an orphan that is newer than the barrier is adopted only if its owner still lives', async (t) => {
  const adoptedWith = async (live: ReplicaSet | undefined) => {
    const patched: string[] = []
    const get = async () => live ?? Promise.reject(notFound(replicaSets, 'web'))
    const client = { resource: () => ({ get, patch: async (name: string) => patched.push(name) }) }
    const byIndex = (_index: string, value: string) =>
      value === 'default' ? [podOf({ name: 'orphan', labels })] : []
    const context: ControllerContext = trusted({
      client,
      read: () => ({ byIndex }),
      confirm: () => ({ client }),
    })
    await adoptAndRelease(context, { owner, ownerResource: replicaSets, resource: pods, selector })
    return patched
  }
  const leaving = { ...owner, metadata: { ...owner.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } }
  t.same(await adoptedWith(owner), ['orphan'])
  for (const live of [undefined, other, leaving]) t.same(await adoptedWith(live), [])
})

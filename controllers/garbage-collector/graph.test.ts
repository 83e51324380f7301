import t from 'tap'
import type { ObjectMeta } from '../../lib/api/types.ts'
import { foregroundFinalizer, OwnerGraph, orphanFinalizer } from './graph.ts'

const objectOf = (name: string, metadata: ObjectMeta) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { ...metadata, name, namespace: 'default', uid: name },
})
const ownerWith = (finalizer: string) =>
  objectOf('owner', { deletionTimestamp: '2026-01-01T00:00:00Z', finalizers: [finalizer] })
const dependent = objectOf('dependent', {
  ownerReferences: [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'owner', uid: 'owner' }],
})

t.test(
  'a finalizer or reference that was removed and added again between two lists is handled again',
  async (t) => {
    const graph = new OwnerGraph()
    graph.put(dependent)
    graph.put(ownerWith(orphanFinalizer))
    t.same(graph.put(ownerWith(orphanFinalizer)).toOrphan, ['owner'])
    graph.put(ownerWith(foregroundFinalizer))
    t.same(graph.put(ownerWith(foregroundFinalizer)).toDelete, ['dependent', 'owner'])
    t.same(graph.put(dependent).toDelete, ['dependent'])
  },
)

t.test("an owner that is absent from one dependent's namespace is looked for in the next", async (t) => {
  const graph = new OwnerGraph()
  const type = { apiVersion: 'v1', kind: 'ConfigMap' }
  const ownerReferences = [{ ...type, name: 'owner', uid: 'owner' }]
  for (const uid of ['a', 'b'])
    graph.put({ ...type, metadata: { name: uid, namespace: uid, uid, ownerReferences } })
  t.same(graph.remove('owner').toDelete, ['a', 'b', 'owner'])
  t.match(graph.get('owner'), { identity: { namespace: 'b' }, dependents: new Set(['b']) })
  graph.remove('owner')
  t.equal(graph.get('owner'), undefined)
})

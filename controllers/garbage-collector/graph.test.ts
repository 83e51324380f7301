import t from 'tap'
import type { ObjectMeta } from '../../api/types.ts'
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

/**
 * A ReplicationController is a ReplicaSet with an equality selector, so it reuses that controller.
 * Source: Kubernetes pkg/controller/replication (conversion.go).
 */
import { replicationControllers } from '../lib/api/core/replication-controller.ts'
import type { ReplicaSet, ReplicationController } from '../lib/api/persisted.ts'
import { replicaController } from './replicaset.ts'

/** The equivalent ReplicaSet. Pure. */
export function asReplicaSet({ spec, ...object }: ReplicationController): ReplicaSet {
  const { selector, ...rest } = spec
  return { ...object, spec: { ...rest, selector: { matchLabels: selector } } }
}

export const replicationControllerController = replicaController({
  name: 'replicationcontroller-controller',
  component: 'replication-controller',
  resource: replicationControllers,
  asReplicaSet,
})

/**
 * ReplicationController: a ReplicaSet whose selector is a map of labels. The ReplicaSets' controller keeps
 * it.
 * Source: Kubernetes pkg/controller/replication (conversion.go).
 */
import { replicationControllers } from '../api/core/replication-controller.ts'
import type { ReplicaSet, ReplicationController } from '../api/persisted.ts'
import { replicaController } from './replicaset.ts'

/** The ReplicaSet that wants the same pods. Pure. */
export function asReplicaSet({ spec, ...object }: ReplicationController): ReplicaSet {
  const { selector, ...rest } = spec ?? {}
  return { ...object, spec: { ...rest, selector: { matchLabels: selector } } }
}

/** The controller of ReplicationControllers. */
export const replicationControllerController = replicaController({
  name: 'replicationcontroller-controller',
  component: 'replication-controller',
  resource: replicationControllers,
  asReplicaSet,
})

/** Informer-backed listers for the objects other than pods and nodes that plugins read. */
import { replicaSets } from '../lib/api/apps/replica-set.ts'
import { statefulSets } from '../lib/api/apps/stateful-set.ts'
import { namespaces } from '../lib/api/core/namespace.ts'
import { replicationControllers } from '../lib/api/core/replication-controller.ts'
import { services } from '../lib/api/core/service.ts'
import { controllerOf } from '../lib/api/meta/owner.ts'
import {
  labelSelectorFrom,
  nothingSelector,
  type Selector,
  selectorFromLabels,
} from '../lib/api/meta/selector.ts'
import { podDisruptionBudgets } from '../lib/api/policy/pod-disruption-budget.ts'
import type { Namespace } from '../lib/api/persisted.ts'
import type { Informer, Informers } from '../lib/client/index.ts'
import type { PodInfo } from './cache/pod-info.ts'
import type { Listers } from './framework/handle.ts'
import { storageInformers, StorageView } from './storage-view.ts'

/** The listers, plus the informer whose events can requeue pods. */
export interface InformedListers extends Listers {
  readonly namespaces: Informer<Namespace>
}

/** Registers the informers. Call it before waiting for cache sync. */
export function createListers(informers: Informers): InformedListers {
  const budgets = informers.for(podDisruptionBudgets).stale
  const serviceInformer = informers.for(services).stale
  const namespaceInformer = informers.for(namespaces).stale
  const replicaSetInformer = informers.for(replicaSets).stale
  const statefulSetInformer = informers.for(statefulSets).stale
  const replicationControllerInformer = informers.for(replicationControllers).stale
  const storage = new StorageView(storageInformers(informers))

  const ownerSelector = (pod: PodInfo): Selector => {
    const owner = controllerOf(pod.pod)
    if (owner === undefined) return nothingSelector
    if (owner.kind === 'ReplicaSet') {
      return labelSelectorFrom(replicaSetInformer.get(pod.namespace, owner.name)?.spec.selector)
    }
    if (owner.kind === 'StatefulSet') {
      return labelSelectorFrom(statefulSetInformer.get(pod.namespace, owner.name)?.spec.selector)
    }
    if (owner.kind !== 'ReplicationController') return nothingSelector
    const selector = replicationControllerInformer.get(pod.namespace, owner.name)?.spec.selector
    return selector ? selectorFromLabels(selector) : nothingSelector
  }
  const serviceLabels = (pod: PodInfo): Readonly<Record<string, string>> => {
    const labels: Record<string, string> = {}
    for (const { spec } of serviceInformer.list(pod.namespace)) {
      const selector = spec.selector ?? {}
      if (Object.keys(selector).every((key) => pod.labels[key] === selector[key]))
        Object.assign(labels, selector)
    }
    return labels
  }
  return {
    storage,
    namespaces: namespaceInformer,
    disruptionBudgets: () => budgets.list(),
    defaultSelector(pod) {
      const requirements = [
        ...selectorFromLabels(serviceLabels(pod)).requirements,
        ...ownerSelector(pod).requirements,
      ]
      return requirements.length === 0 ? nothingSelector : { requirements }
    },
    namespaceLabels: (name) => {
      const namespace = namespaceInformer.get(undefined, name)
      return namespace && (namespace.metadata.labels ?? {})
    },
  }
}

/**
 * The plugin registry, in execution order. To add a plugin, add a file to this directory and an entry here.
 * Order and weights are kube-scheduler's defaults.
 */
import type { CatalogEntry } from '../framework/handle.ts'
import { defaultBinder } from './default-binder.ts'
import { defaultPreemption } from './default-preemption.ts'
import { dynamicResources } from './dynamic-resources.ts'
import { imageLocality } from './image-locality.ts'
import { interPodAffinity } from './inter-pod-affinity.ts'
import { nodeAffinity } from './node-affinity.ts'
import { nodeDeclaredFeatures } from './node-declared-features.ts'
import { nodeNamePlugin } from './node-name.ts'
import { nodePorts } from './node-ports.ts'
import { nodeResourcesBalancedAllocation } from './node-resources-balanced-allocation.ts'
import { nodeResourcesFit } from './node-resources-fit.ts'
import { nodeUnschedulable } from './node-unschedulable.ts'
import { nodeVolumeLimits } from './node-volume-limits.ts'
import { podTopologySpread } from './pod-topology-spread.ts'
import { prioritySort } from './priority-sort.ts'
import { schedulingGates } from './scheduling-gates.ts'
import { taintToleration } from './taint-toleration.ts'
import { volumeBinding } from './volume-binding.ts'
import { volumeRestrictions } from './volume-restrictions.ts'
import { volumeZone } from './volume-zone.ts'

export const pluginCatalog: readonly CatalogEntry[] = [
  { name: 'SchedulingGates', create: schedulingGates, points: ['preEnqueue'] },
  { name: 'PrioritySort', create: prioritySort, points: ['queueSort'] },
  { name: 'NodeUnschedulable', create: nodeUnschedulable, points: ['filter'] },
  { name: 'NodeName', create: nodeNamePlugin, points: ['filter'] },
  { name: 'TaintToleration', create: taintToleration, points: ['filter', 'score'], weight: 3 },
  { name: 'NodeAffinity', create: nodeAffinity, points: ['filter', 'score'], weight: 2 },
  { name: 'NodePorts', create: nodePorts, points: ['filter'] },
  { name: 'NodeResourcesFit', create: nodeResourcesFit, points: ['filter', 'score'] },
  { name: 'VolumeRestrictions', create: volumeRestrictions, points: ['filter'] },
  { name: 'NodeVolumeLimits', create: nodeVolumeLimits, points: ['filter'] },
  { name: 'VolumeBinding', create: volumeBinding, points: ['filter', 'reserve', 'preBind'] },
  { name: 'VolumeZone', create: volumeZone, points: ['filter'] },
  { name: 'PodTopologySpread', create: podTopologySpread, points: ['filter', 'score'], weight: 2 },
  { name: 'InterPodAffinity', create: interPodAffinity, points: ['filter', 'score'], weight: 2 },
  {
    name: 'DynamicResources',
    create: dynamicResources,
    points: ['preEnqueue', 'filter', 'postFilter', 'score', 'reserve', 'preBind'],
    weight: 2,
  },
  { name: 'DefaultPreemption', create: defaultPreemption, points: ['preEnqueue', 'postFilter'] },
  { name: 'NodeResourcesBalancedAllocation', create: nodeResourcesBalancedAllocation, points: ['score'] },
  { name: 'ImageLocality', create: imageLocality, points: ['score'] },
  { name: 'NodeDeclaredFeatures', create: nodeDeclaredFeatures, points: ['filter'] },
  { name: 'DefaultBinder', create: defaultBinder, points: ['bind'] },
]

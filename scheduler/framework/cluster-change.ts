/**
 * Cluster events and queueing hints. An unschedulable pod is requeued only when a plugin that rejected it
 * considers an event relevant.
 *
 * Source: KEP-4247 (per-plugin queueing hints).
 */
import type { Node, PersistentVolumeClaim, Pod, ResourceClaim } from '../../lib/api/persisted.ts'
import type { PodInfo } from '../cache/pod-info.ts'

export type NodeAction =
  | 'add'
  | 'delete'
  | 'updateAllocatable'
  | 'updateAnnotation'
  | 'updateDeclaredFeatures'
  | 'updateLabel'
  | 'updateTaint'
  | 'updateCondition'
export type AssignedPodAction = 'add' | 'delete' | 'updateLabel' | 'updateScaleDown'
export type OwnPodAction =
  'updateLabel' | 'updateScaleDown' | 'updateTolerations' | 'updateGates' | 'updateClaims'
export type NamespaceAction = 'add' | 'delete' | 'update'
/** Deleting storage never makes a pod schedulable. */
export type StorageAction = 'add' | 'update'

export type ClusterChange =
  | {
      readonly resource: 'node'
      readonly action: NodeAction
      readonly previous?: Node | undefined
      readonly next?: Node | undefined
    }
  /** A pod that occupies a node, bound or assumed. */
  | {
      readonly resource: 'assignedPod'
      readonly action: AssignedPodAction
      readonly previous?: Pod | undefined
      readonly next?: Pod | undefined
    }
  /** The waiting pod itself was changed. */
  | {
      readonly resource: 'ownPod'
      readonly action: OwnPodAction
      readonly previous: Pod
      readonly next: Pod
    }
  | { readonly resource: 'namespace'; readonly action: NamespaceAction }
  | {
      readonly resource: 'persistentVolumeClaim'
      readonly action: StorageAction
      readonly next: PersistentVolumeClaim
    }
  | {
      readonly resource: 'persistentVolume' | 'storageClass' | 'csiNode' | 'csiStorageCapacity'
      readonly action: StorageAction
    }
  | {
      readonly resource: 'resourceClaim'
      readonly action: 'add' | 'update' | 'delete'
      readonly previous?: ResourceClaim
      readonly next?: ResourceClaim
    }
  | { readonly resource: 'resourceSlice' | 'deviceClass'; readonly action: 'add' | 'update' | 'delete' }
  /** Requeues every unschedulable pod, regardless of hints. */
  | { readonly resource: '*'; readonly action: 'all' }

/** An event that can make a pod schedulable after this plugin rejected it. */
export interface QueueingHint {
  readonly resource: ClusterChange['resource']
  readonly actions: readonly ClusterChange['action'][]
  /** Whether to requeue `pod`; true by default. It runs for every unschedulable pod, so it must be cheap. */
  readonly shouldRequeue?: (pod: PodInfo, change: ClusterChange) => boolean
}

/** Whether the hint applies to the event's resource and action. */
export function hintCovers(hint: QueueingHint, change: ClusterChange): boolean {
  return hint.resource === change.resource && hint.actions.includes(change.action)
}

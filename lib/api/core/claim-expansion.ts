/**
 * The status of a claim during volume expansion. It is written by the controller, which expands the volume,
 * and by the kubelet, which resizes the file system.
 *
 * Source: KEP-284, KEP-1790.
 */
import { removeCondition, setCondition } from '../meta/conditions.ts'
import { withFields } from '../meta/json.ts'
import { compareQuantities, formatQuantity } from '../meta/quantity.ts'
import type { PersistentVolumeClaim, PersistentVolumeClaimStatus } from '../types.ts'
import { isClaimBound, requestedStorage, storageOf } from './volume-binding.ts'

/** The stage that an expansion has reached. */
export type ExpansionStage =
  | { readonly state: 'requested' }
  | { readonly state: 'failed'; readonly message: string }
  | { readonly state: 'waits-for-node'; readonly storage: string }
  | { readonly state: 'done'; readonly storage: string }

/** The last two are set by an external resizer or another kubelet. */
const resizeConditions = new Set([
  'Resizing',
  'FileSystemResizePending',
  'ControllerResizeError',
  'NodeResizeError',
])

/** Whether a bound claim requests more than its current capacity. */
export function needsExpansion(claim: PersistentVolumeClaim): boolean {
  if (!isClaimBound(claim) || claim.status?.phase !== 'Bound') return false
  return compareQuantities(requestedStorage(claim), storageOf(claim.status.capacity)) > 0
}

/** Returns the claim's status for a stage of the expansion. */
export function expansionStatus(
  claim: PersistentVolumeClaim,
  stage: ExpansionStage,
  now: string,
): PersistentVolumeClaimStatus {
  const { status = {} } = claim
  const storage = formatQuantity(requestedStorage(claim))
  const withCondition = (
    type: string,
    resizeStatus: string,
    message?: string,
  ): PersistentVolumeClaimStatus => ({
    ...status,
    allocatedResources: { storage },
    allocatedResourceStatuses: { storage: resizeStatus },
    conditions: setCondition(
      removeCondition(status.conditions, type === 'Resizing' ? 'FileSystemResizePending' : 'Resizing'),
      { type, status: 'True', message },
      now,
    ),
  })
  switch (stage.state) {
    case 'requested':
      return withCondition('Resizing', 'ControllerResizeInProgress')
    case 'failed':
      return withCondition('Resizing', 'ControllerResizeInfeasible', stage.message)
    case 'waits-for-node':
      return withCondition(
        'FileSystemResizePending',
        'NodeResizePending',
        'Waiting for user to (re-)start a pod to finish file system resize of volume on node.',
      )
    case 'done': {
      const left = status.conditions?.filter(({ type }) => !resizeConditions.has(type)) ?? []
      return withFields(status, {
        capacity: { ...status.capacity, storage: stage.storage },
        allocatedResources: { storage: stage.storage },
        allocatedResourceStatuses: undefined,
        conditions: left.length === 0 ? undefined : left,
      })
    }
  }
}

/** Whether only the node-side resize remains. */
export function waitsForNode({ status }: PersistentVolumeClaim): boolean {
  return (
    status?.allocatedResourceStatuses?.['storage']?.startsWith('Node') ??
    status?.conditions?.some(({ type }) => type === 'FileSystemResizePending') === true
  )
}

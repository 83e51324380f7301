/**
 * How a claim's status tells that it grows: the controller that has the volume made larger writes it, and so
 * does the kubelet that makes the file system follow. Pure. Source: KEP-284, KEP-1790.
 */
import { removeCondition, setCondition } from '../meta/conditions.ts'
import { withFields } from '../meta/json.ts'
import { compareQuantities, formatQuantity } from '../meta/quantity.ts'
import type { PersistentVolumeClaim, PersistentVolumeClaimStatus } from '../types.ts'
import { isClaimBound, requestedStorage, storageOf } from './volume-binding.ts'

/** What a claim's growing has come to. */
export type Growth =
  | { readonly state: 'asked' }
  | { readonly state: 'failed'; readonly message: string }
  | { readonly state: 'waits-for-node'; readonly storage: string }
  | { readonly state: 'done'; readonly storage: string }

/** True for a bound claim that asks for more than it has. */
export function wantsToGrow(claim: PersistentVolumeClaim): boolean {
  if (!isClaimBound(claim) || claim.status?.phase !== 'Bound') return false
  return compareQuantities(requestedStorage(claim), storageOf(claim.status.capacity)) > 0
}

/** The claim's status as its growing goes on. Pure. */
export function grownStatus(
  claim: PersistentVolumeClaim,
  growth: Growth,
  now: string,
): PersistentVolumeClaimStatus {
  const { status = {} } = claim
  const storage = formatQuantity(requestedStorage(claim))
  const note = (type: string, resource: string, message?: string): PersistentVolumeClaimStatus => ({
    ...status,
    allocatedResources: { storage },
    allocatedResourceStatuses: { storage: resource },
    conditions: setCondition(
      removeCondition(status.conditions, type === 'Resizing' ? 'FileSystemResizePending' : 'Resizing'),
      { type, status: 'True', message },
      now,
    ),
  })
  switch (growth.state) {
    case 'asked':
      return note('Resizing', 'ControllerResizeInProgress')
    case 'failed':
      return note('Resizing', 'ControllerResizeInfeasible', growth.message)
    case 'waits-for-node':
      return note(
        'FileSystemResizePending',
        'NodeResizePending',
        'Waiting for user to (re-)start a pod to finish file system resize of volume on node.',
      )
    case 'done': {
      const left = removeCondition(removeCondition(status.conditions, 'Resizing'), 'FileSystemResizePending')
      return withFields(status, {
        capacity: { ...status.capacity, storage: growth.storage },
        allocatedResources: { storage: growth.storage },
        allocatedResourceStatuses: undefined,
        conditions: left.length === 0 ? undefined : left,
      })
    }
  }
}

/** True when only the node that mounts the volume has to do its part. */
export function waitsForNode({ status }: PersistentVolumeClaim): boolean {
  return status?.allocatedResourceStatuses?.['storage']?.startsWith('Node') === true
}

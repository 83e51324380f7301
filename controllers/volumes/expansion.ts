/**
 * Volume expansion. The driver expands the volume, then the PV and the PVC are updated. Filesystem expansion
 * is left to the kubelet that mounts it:
 *
 *   requested ─► Resizing ─► volume expanded ─┬─ done ────────────────────────────────────► capacity
 *                                             └─ FileSystemResizePending ─► the kubelet ──► capacity
 *
 * Source: KEP-284, KEP-1790; external-resizer's controller.
 */
import {
  type ExpansionStage,
  expansionStatus,
  waitsForNode,
  needsExpansion,
} from '../../lib/api/core/claim-expansion.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { provisionedByAnnotation, requestedStorage, storageOf } from '../../lib/api/core/volume-binding.ts'
import { isConflict } from '../../lib/api/meta/status.ts'
import { compareQuantities, formatQuantity, quantityOf, toWhole } from '../../lib/api/meta/quantity.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { setClaimStatus } from './binding.ts'
import { driverFor } from './driver-choice.ts'
import { hasOwnSidecar, NoControllerService, type StorageDriver, watchDrivers } from './drivers.ts'
import { modifyVolume, needsModification } from './modification.ts'

const component = 'volume_expand'

export const volumeExpander: ControllerDefinition = {
  name: 'persistentvolume-expander-controller',
  callsOutside: true,
  start: (setup) => {
    setup.watch(persistentVolumes)
    watchDrivers(setup)
    setup.reconcileEach(persistentVolumeClaims, { name: 'volume-expansion', when: needsExpansion, reconcile })
    setup.reconcileEach(persistentVolumeClaims, {
      name: 'volume-modification',
      when: needsModification,
      reconcile: modifyVolume,
    })
  },
}

async function reconcile(context: ReconcileContext, claim: PersistentVolumeClaim): Promise<void> {
  const volume = context.read(persistentVolumes).get(undefined, claim.spec.volumeName ?? '')
  if (volume === undefined || volume.spec.claimRef?.uid !== claim.metadata.uid) return

  const recorder = context.recorder(component)
  const driver = driverFor(context, volume.metadata.annotations?.[provisionedByAnnotation] ?? '')
  if (driver === undefined || hasOwnSidecar(context, volume.spec.csi?.driver ?? '', 'ControllerExpandVolume'))
    return reportExternal(context, claim)
  // Only the kubelet's filesystem expansion remains.
  if (waitsForNode(claim)) return
  const write = (of: PersistentVolumeClaim, growth: ExpansionStage) =>
    setClaimStatus(context, of, expansionStatus(of, growth, context.now()))
  // A retry keeps the last error in the status. Changing the status would queue the claim again without its
  // backoff.
  const updated = isResizing(claim) ? claim : await write(claim, { state: 'requested' })
  try {
    await write(updated, await grow(context, { claim, volume, driver }))
  } catch (error) {
    context.signal.throwIfAborted()
    if (isConflict(error)) throw error
    if (error instanceof NoControllerService) return reportExternal(context, claim)
    const message = `resize volume "${volume.metadata.name}" failed: ${messageOf(error)}`
    recorder.event(claim, 'Warning', 'VolumeResizeFailed', message)
    await write(updated, { state: 'failed', message })
    throw error
  }
}

/** Whether the status already reports an expansion to the requested size. */
function isResizing(claim: PersistentVolumeClaim): boolean {
  const { conditions = [], allocatedResources } = claim.status
  return (
    conditions.some(({ type }) => type === 'Resizing') &&
    (!allocatedResources || compareQuantities(storageOf(allocatedResources), requestedStorage(claim)) === 0)
  )
}

function reportExternal(context: ReconcileContext, claim: PersistentVolumeClaim): void {
  const message = 'waiting for an external controller to expand this PVC'
  context.recorder(component).event(claim, 'Normal', 'ExternalExpanding', message)
}

interface Work {
  readonly claim: PersistentVolumeClaim
  readonly volume: PersistentVolume
  readonly driver: StorageDriver
}

async function grow(context: ReconcileContext, { claim, volume, driver }: Work): Promise<ExpansionStage> {
  const wanted = requestedStorage(claim)
  const { sizeBytes, needsNode } = await driver.expand(volume, toWhole(wanted))
  const size = sizeBytes > toWhole(wanted) ? quantityOf(sizeBytes, 'BinarySI') : wanted
  const storage = formatQuantity(size)
  if (compareQuantities(storageOf(volume.spec.capacity), size) < 0) {
    const spec = { ...volume.spec, capacity: { ...volume.spec.capacity, storage } }
    await context.update(persistentVolumes, { ...volume, spec })
  }
  if (needsNode) return { state: 'waits-for-node', storage }
  context.recorder(component).event(claim, 'Normal', 'VolumeResizeSuccessful', 'Resize volume succeeded')
  return { state: 'done', storage }
}

/**
 * Dynamic provisioning and deletion. A volume is named after its PVC's uid and drivers are idempotent by
 * name, so a crash and retry never creates two volumes.
 *
 * Source: Kubernetes pkg/controller/volume/persistentvolume/pv_controller.go (provisionClaimOperation).
 */
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import {
  boundByControllerAnnotation,
  claimClassOf,
  noProvisioner,
  provisionedByAnnotation,
  provisionerAnnotations,
  selectedNodeAnnotation,
  withAnnotation,
} from '../../lib/api/core/volume-binding.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { Node, PersistentVolume, PersistentVolumeClaim, Unsaved } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import { ensureCreated, ignoreNotFound } from '../framework/errors.ts'
import { driverFor } from './driver-choice.ts'
import {
  NoControllerService,
  type ProvisionedSpec,
  type ProvisionRequest,
  type StorageDriver,
} from './drivers.ts'

/** Keeps a volume that is being deleted until its storage is gone (KEP-2644). */
export const storageFinalizer = 'external-provisioner.volume.kubernetes.io/finalizer'
const component = 'persistentvolume-controller'

/**
 * Provisions a volume for a PVC whose plan asks for that.
 * @throws ApiError or NetworkError, which cause a retry
 */
export async function provision(context: ReconcileContext, claim: PersistentVolumeClaim): Promise<void> {
  if (context.read(persistentVolumes).get(undefined, volumeNameOf(claim))) return
  const className = claimClassOf(claim)
  const storageClass = context.read(storageClasses).get(undefined, className)
  const nodeName = claim.metadata.annotations?.[selectedNodeAnnotation]
  const labelsOf = ({ metadata }: Node) => metadata.labels ?? {}
  const node =
    nodeName === undefined ? undefined : context.read(nodes).only(labelsOf).get(undefined, nodeName)

  const recorder = context.recorder(component)
  const fail = (message: string) => recorder.event(claim, 'Warning', 'ProvisioningFailed', message)
  if (storageClass === undefined) return fail(`storageclass.storage.k8s.io "${className}" not found`)
  const { provisioner } = storageClass
  if (provisioner === noProvisioner)
    return fail(
      `no volume matches, and class "${className}" cannot provision one: its provisioner is ${noProvisioner}`,
    )
  if (provisioner.startsWith('kubernetes.io/')) return fail(`no volume plugin matched name: ${provisioner}`)
  // The new annotation queues the PVC again.
  if (await noteProvisioner(context, claim, provisioner)) return
  const driver = driverFor(context, provisioner)
  try {
    if (driver)
      return await makeVolume(context, driver, { name: volumeNameOf(claim), claim, storageClass, node })
  } catch (error) {
    if (!(error instanceof NoControllerService)) throw error
  }
  const message = `Waiting for a volume to be created either by the external provisioner '${provisioner}' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.`
  recorder.event(claim, 'Normal', 'ExternalProvisioning', message)
}

function volumeNameOf({ metadata }: PersistentVolumeClaim): string {
  return `pvc-${metadata.uid}`
}

/** Sets the annotation that external provisioners look for. Returns whether it was missing. */
async function noteProvisioner(
  context: ReconcileContext,
  claim: PersistentVolumeClaim,
  provisioner: string,
): Promise<boolean> {
  let annotated = claim
  for (const key of provisionerAnnotations) annotated = withAnnotation(annotated, key, provisioner)
  if (annotated !== claim) await context.update(persistentVolumeClaims, annotated)
  return annotated !== claim
}

async function makeVolume(
  context: ReconcileContext,
  driver: StorageDriver,
  request: ProvisionRequest,
): Promise<void> {
  const { claim, storageClass, node } = request
  const recorder = context.recorder(component)
  const nodeName = claim.metadata.annotations?.[selectedNodeAnnotation]
  const describe = (problem: string) =>
    `Failed to provision volume with StorageClass "${storageClass.metadata.name}": ${problem}`
  const refusal =
    nodeName !== undefined && node === undefined ? `node "${nodeName}" not found` : driver.refusal(request)
  if (refusal !== undefined) {
    recorder.event(claim, 'Warning', 'ProvisioningFailed', describe(refusal))
    await requestRescheduling(context, claim)
    return
  }
  let spec: ProvisionedSpec
  try {
    spec = await driver.create(request)
  } catch (error) {
    context.signal.throwIfAborted()
    if (error instanceof NoControllerService) throw error
    recorder.event(claim, 'Warning', 'ProvisioningFailed', describe(messageOf(error)))
    if (driver.blamesNode?.(request, error) ?? true) await requestRescheduling(context, claim)
    throw error
  }
  const volume = volumeFrom(request, spec)
  await ensureCreated(context.create(persistentVolumes, volume))
  const message = `Successfully provisioned volume ${request.name}`
  recorder.event(claim, 'Normal', 'ProvisioningSucceeded', message)
}

/** Builds the PV, pre-bound to its PVC. Pure. */
export function volumeFrom(request: ProvisionRequest, made: ProvisionedSpec): Unsaved<PersistentVolume> {
  const { name, claim, storageClass } = request
  const { metadata, spec } = claim
  const { uid, namespace, resourceVersion } = metadata
  const policy = storageClass.reclaimPolicy
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: {
      name,
      annotations: {
        [provisionedByAnnotation]: storageClass.provisioner,
        [boundByControllerAnnotation]: 'yes',
      },
      ...(policy === 'Delete' ? { finalizers: [storageFinalizer] } : {}),
    },
    spec: {
      accessModes: spec.accessModes,
      capacity: { storage: spec.resources.requests?.['storage'] ?? '0' },
      claimRef: {
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        namespace,
        name: metadata.name,
        uid,
        resourceVersion,
      },
      persistentVolumeReclaimPolicy: policy,
      storageClassName: claimClassOf(claim),
      volumeMode: spec.volumeMode,
      ...(storageClass.mountOptions === undefined ? {} : { mountOptions: storageClass.mountOptions }),
      ...made,
    },
  }
}

/** Removing the selected-node annotation makes the scheduler choose again. */
async function requestRescheduling(context: ReconcileContext, claim: PersistentVolumeClaim): Promise<void> {
  const free = withAnnotation(claim, selectedNodeAnnotation, undefined)
  if (free !== claim) await ignoreNotFound(context.update(persistentVolumeClaims, free))
}

/**
 * Deletes a released volume's storage, then its PV. Returns the reason if it cannot be deleted.
 * @throws ApiError or NetworkError if the driver fails
 */
export async function removeStorage(
  context: ReconcileContext,
  volume: PersistentVolume,
): Promise<string | undefined> {
  const { annotations, finalizers = [], deletionTimestamp } = volume.metadata
  const provisioner = annotations?.[provisionedByAnnotation]
  // A CSI volume without the annotation is left to an external provisioner.
  if (provisioner === undefined)
    return volume.spec.csi ? undefined : 'it was not dynamically provisioned, so no driver can delete it'
  const isHeld = finalizers.includes(storageFinalizer)
  if (deletionTimestamp !== undefined && !isHeld) return undefined

  // An external provisioner deletes its own volumes when it sees the Released phase.
  const driver = driverFor(context, provisioner)
  if (!driver) return undefined
  try {
    await driver.remove(volume)
  } catch (error) {
    if (error instanceof NoControllerService) return undefined
    throw error
  }
  const latest = await context.removeFinalizer(persistentVolumes, volume, storageFinalizer)
  if (latest && !deletionTimestamp) await context.delete(persistentVolumes, latest)
  return undefined
}

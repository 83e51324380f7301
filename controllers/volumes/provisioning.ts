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
  hasAnnotation,
  noProvisioner,
  provisionedByAnnotation,
  provisionerAnnotations,
  selectedNodeAnnotation,
  waitsForConsumer,
  withAnnotation,
} from '../../lib/api/core/volume-binding.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type {
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
  Unsaved,
} from '../../lib/api/persisted.ts'
import { splitKey } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { createOnce, ignoreNotFound } from '../framework/errors.ts'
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
 * Provisions a volume for the PVC if it still needs one.
 * @throws ApiError or NetworkError, which cause a retry
 */
export async function provision(context: ControllerContext, key: string, signal: AbortSignal): Promise<void> {
  const { namespace, name } = splitKey(key)
  const claim = context.informer(persistentVolumeClaims).get(namespace, name)
  if (claim === undefined || (claim.spec?.volumeName ?? '') !== '') return
  if (claim.metadata.deletionTimestamp !== undefined) return
  const className = claimClassOf(claim)
  const storageClass = context.informer(storageClasses).get(undefined, className)
  const recorder = context.recorder(component)
  const fail = (message: string) => recorder.event(claim, 'Warning', 'ProvisioningFailed', message)
  if (storageClass === undefined) return fail(`storageclass.storage.k8s.io "${className}" not found`)
  // A failed attempt clears the selected node, so its retry must wait for the scheduler.
  if (waitsForConsumer(storageClass) && !hasAnnotation(claim, selectedNodeAnnotation)) return
  const { provisioner } = storageClass
  if (provisioner === noProvisioner)
    return fail(
      `no volume matches, and class "${className}" cannot provision one: its provisioner is ${noProvisioner}`,
    )
  if (provisioner.startsWith('kubernetes.io/')) return fail(`no volume plugin matched name: ${provisioner}`)
  const annotated = await noteProvisioner(context, claim, provisioner, signal)
  const driver = driverFor(context, provisioner)
  try {
    if (driver !== undefined)
      return await makeVolume(context, { claim: annotated, storageClass, driver }, signal)
  } catch (error) {
    if (!(error instanceof NoControllerService)) throw error
  }
  const message = `Waiting for a volume to be created either by the external provisioner '${provisioner}' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.`
  recorder.event(claim, 'Normal', 'ExternalProvisioning', message)
}

/** External provisioners look for this annotation. */
async function noteProvisioner(
  context: ControllerContext,
  claim: PersistentVolumeClaim,
  provisioner: string,
  signal: AbortSignal,
): Promise<PersistentVolumeClaim> {
  let annotated = claim
  for (const key of provisionerAnnotations) annotated = withAnnotation(annotated, key, provisioner)
  if (annotated === claim) return claim
  return await context.client
    .resource(persistentVolumeClaims, claim.metadata.namespace)
    .update(annotated, { signal })
}

interface Work {
  readonly claim: PersistentVolumeClaim
  readonly storageClass: StorageClass
  readonly driver: StorageDriver
}

async function makeVolume(context: ControllerContext, work: Work, signal: AbortSignal): Promise<void> {
  const { claim, storageClass, driver } = work
  const recorder = context.recorder(component)
  const nodeName = claim.metadata.annotations?.[selectedNodeAnnotation]
  const node = nodeName === undefined ? undefined : context.informer(nodes).get(undefined, nodeName)
  const request: ProvisionRequest = { name: `pvc-${claim.metadata.uid}`, claim, storageClass, node }
  // A live read, because the cache may not show the PV from the previous sync.
  const live = await ignoreNotFound(context.client.resource(persistentVolumes).get(request.name, { signal }))
  sometimes('volumes: a live read finds a volume already provisioned', live !== undefined)
  if (live) return
  const describe = (problem: string) =>
    `Failed to provision volume with StorageClass "${storageClass.metadata.name}": ${problem}`
  const refusal =
    nodeName !== undefined && node === undefined ? `node "${nodeName}" not found` : driver.refusal(request)
  if (refusal !== undefined) {
    recorder.event(claim, 'Warning', 'ProvisioningFailed', describe(refusal))
    await requestRescheduling(context, claim, signal)
    return
  }
  let spec: ProvisionedSpec
  try {
    spec = await driver.create(request, signal)
  } catch (error) {
    signal.throwIfAborted()
    if (error instanceof NoControllerService) throw error
    recorder.event(claim, 'Warning', 'ProvisioningFailed', describe(messageOf(error)))
    if (driver.blamesNode?.(request, error) ?? true) await requestRescheduling(context, claim, signal)
    throw error
  }
  const volume = volumeFrom(request, spec)
  await createOnce(context.client.resource(persistentVolumes).create(volume, { signal }))
  const message = `Successfully provisioned volume ${request.name}`
  recorder.event(claim, 'Normal', 'ProvisioningSucceeded', message)
}

/** Builds the PV, pre-bound to its PVC. Pure. */
export function volumeFrom(request: ProvisionRequest, made: ProvisionedSpec): Unsaved<PersistentVolume> {
  const { name, claim, storageClass } = request
  const { metadata, spec } = claim
  const { uid, namespace, resourceVersion } = metadata
  const policy = storageClass.reclaimPolicy ?? 'Delete'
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
      accessModes: spec?.accessModes,
      capacity: { storage: spec?.resources?.requests?.['storage'] ?? '0' },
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
      volumeMode: spec?.volumeMode ?? 'Filesystem',
      ...(storageClass.mountOptions === undefined ? {} : { mountOptions: storageClass.mountOptions }),
      ...made,
    },
  }
}

/** Removing the selected-node annotation makes the scheduler choose again. */
async function requestRescheduling(
  context: ControllerContext,
  claim: PersistentVolumeClaim,
  signal: AbortSignal,
): Promise<void> {
  const free = withAnnotation(claim, selectedNodeAnnotation, undefined)
  if (free === claim) return
  const claims = context.client.resource(persistentVolumeClaims, claim.metadata.namespace)
  await ignoreNotFound(claims.update(free, { signal }))
}

/**
 * Deletes a released volume's storage, then its PV. Returns the reason if it cannot be deleted.
 * @throws ApiError or NetworkError if the driver fails
 */
export async function removeStorage(
  context: ControllerContext,
  volume: PersistentVolume,
  signal: AbortSignal,
): Promise<string | undefined> {
  const provisioner = volume.metadata.annotations?.[provisionedByAnnotation]
  // An external provisioner decides about any CSI volume.
  if (provisioner === undefined)
    return volume.spec?.csi ? undefined : 'it was not dynamically provisioned, so no driver can delete it'
  const driver = driverFor(context, provisioner)
  // An external provisioner deletes its own volumes when it sees the Released phase.
  if (driver === undefined) return undefined
  const volumes = context.client.resource(persistentVolumes)
  const { name, uid } = volume.metadata
  // A live read, because the cache may not show the deletion from the previous sync.
  const live = await ignoreNotFound(volumes.get(name, { signal }))
  sometimes('volumes: a live read finds a volume already deleted', live?.metadata.uid !== uid)
  if (live === undefined || live.metadata.uid !== uid) return undefined
  const { finalizers = [], deletionTimestamp } = live.metadata
  const isHeld = finalizers.includes(storageFinalizer)
  if (deletionTimestamp !== undefined && !isHeld) return undefined
  try {
    await driver.remove(live, signal)
  } catch (error) {
    if (error instanceof NoControllerService) return undefined
    throw error
  }
  const left = finalizers.filter((one) => one !== storageFinalizer)
  const free = { ...live, metadata: withFields(live.metadata, { finalizers: left }) }
  if (isHeld) await ignoreNotFound(volumes.update(free, { signal }))
  await ignoreNotFound(volumes.delete(name, { preconditions: { uid }, signal }))
  return undefined
}

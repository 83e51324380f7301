/**
 * Provisions, expands and deletes volumes with a CSI driver, which upstream leaves to the
 * external-provisioner and external-resizer sidecars. Running those as well is safe, because the calls are
 * idempotent.
 *
 * Source: external-provisioner `pkg/controller` and external-resizer, including their StorageClass
 * parameters.
 */
import { secrets } from '../../lib/api/core/secret.ts'
import { requestedStorage, volumeClassOf } from '../../lib/api/core/volume-binding.ts'
import { formatQuantity, quantityOf, toWhole } from '../../lib/api/meta/quantity.ts'
import {
  type CreateVolumeRequest,
  type CsiTopology,
  isDriverFailure,
} from '../../lib/api/storage/csi-calls.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { volumeCapabilityOf } from '../../lib/api/storage/csi-volumes.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { Node, PersistentVolumeClaim, Unsaved } from '../../lib/api/persisted.ts'
import { volumeAttributesClasses } from '../../lib/api/storage/volume-attributes-class.ts'
import type { SecretReference, VolumeNodeAffinity } from '../../lib/api/types.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import {
  callAnywhere,
  NoControllerService,
  type ProvisionedSpec,
  type ProvisionRequest,
  type StorageDriver,
} from './drivers.ts'

/** StorageClass parameters with this prefix are not passed to the driver. */
const ownPrefix = 'csi.storage.k8s.io/'

type TextMap = Readonly<Record<string, string>>

export function csiStorageDriver(context: ReconcileContext, driver: string): StorageDriver {
  return {
    refusal: () => undefined,
    blamesNode: ({ node }, error) =>
      topologyFor(context, driver, node) !== undefined && isDriverFailure(error, 'ResourceExhausted'),
    create: (request) => create(context, driver, request),
    expand: async ({ spec }, sizeBytes) => {
      const { csi } = spec
      const request = {
        volumeId: csi?.volumeHandle ?? '',
        capacityRange: { requiredBytes: sizeBytes },
        secrets: await secretOf(context, csi?.controllerExpandSecretRef),
        volumeCapability: volumeCapabilityOf({ ...spec, fsType: csi?.fsType }),
      }
      const call = { driver, method: 'ControllerExpandVolume', request } as const
      const response = await callAnywhere(context, call)
      return {
        sizeBytes: response.capacityBytes ?? sizeBytes,
        needsNode: response.nodeExpansionRequired === true,
      }
    },
    remove: async (volume) => {
      const storageClass = context.read(storageClasses).get(undefined, volumeClassOf(volume))
      const { claimRef, csi } = volume.spec
      const names = { volume: volume.metadata.name, claim: claimRef ?? {} }
      const secret = secretReference(storageClass?.parameters, 'provisioner', names)
      const request = {
        volumeId: csi?.volumeHandle ?? '',
        secrets: await secretOf(context, secret),
      }
      await callAnywhere(context, { driver, method: 'DeleteVolume', request })
    },
  }
}

async function create(
  context: ReconcileContext,
  driver: string,
  requested: ProvisionRequest,
): Promise<ProvisionedSpec> {
  const { name, claim, storageClass, node } = requested
  // Snapshots, clones and populators are the work of the driver's own provisioner.
  if ((claim.spec.dataSourceRef ?? claim.spec.dataSource) !== undefined) throw new NoControllerService(driver)
  const attributesClass = claim.spec.volumeAttributesClassName || undefined
  const { parameters = {}, mountOptions } = storageClass
  const fsType = parameters[`${ownPrefix}fstype`]
  const { accessModes, volumeMode } = claim.spec
  const sizeBytes = toWhole(requestedStorage(claim))
  const names = { volume: name, claim: claim.metadata }
  const reference = (use: string) => secretReference(parameters, use, names)
  const request: CreateVolumeRequest = {
    name,
    capacityRange: { requiredBytes: sizeBytes },
    volumeCapabilities: [volumeCapabilityOf({ accessModes, mountOptions, volumeMode, fsType })],
    parameters: driverParameters(parameters),
    secrets: await secretOf(context, reference('provisioner')),
    accessibilityRequirements: topologyFor(context, driver, node),
    mutableParameters:
      attributesClass === undefined ? undefined : await mutableParametersOf(context, driver, attributesClass),
  }
  const preferred = node?.metadata.name
  const call = { driver, method: 'CreateVolume', request } as const
  const { volume } = await callAnywhere(context, call, preferred)
  const capacityBytes = volume.capacityBytes ?? 0
  const isLarger = capacityBytes > sizeBytes
  return {
    csi: {
      driver,
      volumeHandle: volume.volumeId,
      volumeAttributes: volume.volumeContext,
      fsType,
      controllerExpandSecretRef: reference('controller-expand'),
      controllerPublishSecretRef: reference('controller-publish'),
      nodeExpandSecretRef: reference('node-expand'),
      nodePublishSecretRef: reference('node-publish'),
      nodeStageSecretRef: reference('node-stage'),
    },
    volumeAttributesClassName: attributesClass,
    nodeAffinity: affinityOf(volume.accessibleTopology),
    ...(isLarger ? { capacity: { storage: formatQuantity(quantityOf(capacityBytes, 'BinarySI')) } } : {}),
  }
}

/** @throws ApiError 404; Error if the class is another driver's */
export async function mutableParametersOf(
  context: ReconcileContext,
  driver: string,
  className: string,
): Promise<TextMap | undefined> {
  const { driverName, parameters } = await context.client.resource(volumeAttributesClasses).get(className)
  if (driverName !== driver)
    throw new Error(`VolumeAttributesClass "${className}" is for the driver ${driverName}, not ${driver}`)
  return parameters
}

/** The StorageClass parameters for the driver. Pure. */
export function driverParameters(parameters: TextMap | undefined): TextMap {
  return Object.fromEntries(Object.entries(parameters ?? {}).filter(([key]) => !key.startsWith(ownPrefix)))
}

/**
 * The accessibility requirements: the selected node's topology. Undefined if no node is selected, or if the
 * driver has no topology keys on it.
 */
export function topologyFor(
  context: ReconcileContext,
  driver: string,
  node: Node | undefined,
): CreateVolumeRequest['accessibilityRequirements'] {
  if (node === undefined) return undefined
  const known = context.read(csiNodes).get(undefined, node.metadata.name)
  const keys = known?.spec.drivers.find(({ name }) => name === driver)?.topologyKeys ?? []
  if (keys.length === 0) return undefined
  const segments = Object.fromEntries(keys.map((key) => [key, node.metadata.labels?.[key] ?? '']))
  return { requisite: [{ segments }], preferred: [{ segments }] }
}

/** Converts a volume's accessible topology to node affinity, with one term per segment. Pure. */
export function affinityOf(topologies: readonly CsiTopology[] | undefined): VolumeNodeAffinity | undefined {
  if (topologies === undefined || topologies.length === 0) return undefined
  const nodeSelectorTerms = topologies.map(({ segments }) => ({
    matchExpressions: Object.entries(segments)
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, value]) => ({ key, operator: 'In', values: [value] })),
  }))
  return { required: { nodeSelectorTerms } }
}

/**
 * The Secret that a StorageClass specifies for an operation, expanding templates such as `${pvc.name}`. Pure.
 */
export function secretReference(
  parameters: TextMap | undefined,
  use: string,
  names: {
    readonly volume: string
    readonly claim: Pick<Unsaved<PersistentVolumeClaim>['metadata'], 'name' | 'namespace'>
  },
): SecretReference | undefined {
  const fill = (text: string) =>
    text
      .replaceAll('${pv.name}', names.volume)
      .replaceAll('${pvc.name}', names.claim.name ?? '')
      .replaceAll('${pvc.namespace}', names.claim.namespace ?? '')
  const name = parameters?.[`${ownPrefix}${use}-secret-name`]
  const namespace = parameters?.[`${ownPrefix}${use}-secret-namespace`]
  return name === undefined || namespace === undefined
    ? undefined
    : { name: fill(name), namespace: fill(namespace) }
}

/** Reads and decodes a Secret's data. @throws ApiError */
export async function secretOf(
  context: ReconcileContext,
  reference: SecretReference | undefined,
): Promise<TextMap | undefined> {
  if (reference?.name === undefined) return undefined
  const secret = await context.client.resource(secrets, reference.namespace).get(reference.name)
  return Object.fromEntries(
    Object.entries(secret.data ?? {}).map(([key, text]) => [
      key,
      Buffer.from(text, 'base64').toString('utf8'),
    ]),
  )
}

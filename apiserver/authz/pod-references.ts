/**
 * Finds the API objects that a pod or volume references. Used by the Node authorizer and by mirror pod
 * admission.
 * Source: k8s.io/kubernetes pkg/api/v1/pod/util.go (VisitPodSecretNames, HasAPIObjectReference),
 * pkg/api/v1/persistentvolume/util.go.
 */
import type { PersistentVolume } from '../../lib/api/persisted.ts'
import type {
  Container,
  LocalObjectReference,
  PodSpec,
  SecretReference,
  Volume,
} from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

/** The name in an object reference is optional. */
export type ReferencedNames = readonly (string | undefined)[]

/** Whether a pod references the named object in its namespace. */
export function refersTo(
  spec: PodSpec,
  wanted: { readonly resource: string; readonly name: string },
): boolean {
  switch (wanted.resource) {
    case 'serviceaccounts':
      return spec.serviceAccountName === wanted.name
    case 'secrets':
      return secretNames(spec).includes(wanted.name)
    case 'configmaps':
      return configMapNames(spec).includes(wanted.name)
    default:
      return false
  }
}

/** Includes the claims of ephemeral volumes, which are named after the pod. */
export function claimNames(podName: string, spec: PodSpec): ReferencedNames {
  return (spec.volumes ?? []).map((volume) =>
    volume.ephemeral ? `${podName}-${volume.name}` : volume.persistentVolumeClaim?.claimName,
  )
}

/** Returns the Secrets referenced anywhere in a pod spec. */
export function secretNames(spec: PodSpec): ReferencedNames {
  const containers = containersOf(spec)
  return [
    ...(spec.imagePullSecrets ?? []).map((reference) => reference.name),
    ...(spec.volumes ?? []).flatMap(volumeSecretNames),
    ...containers.flatMap((container) => (container.envFrom ?? []).map((source) => source.secretRef?.name)),
    ...containers.flatMap((container) =>
      (container.env ?? []).map((variable) => variable.valueFrom?.secretKeyRef?.name),
    ),
  ]
}

function volumeSecretNames(volume: Volume): ReferencedNames {
  const references: readonly (LocalObjectReference | undefined)[] = [
    volume.cephfs?.secretRef,
    volume.cinder?.secretRef,
    volume.csi?.nodePublishSecretRef,
    volume.flexVolume?.secretRef,
    volume.iscsi?.secretRef,
    volume.rbd?.secretRef,
    volume.scaleIO?.secretRef,
    volume.storageos?.secretRef,
  ]
  return [
    volume.secret?.secretName,
    volume.azureFile?.secretName,
    ...(volume.projected?.sources ?? []).map((source) => source.secret?.name),
    ...references.map((reference) => reference?.name),
  ]
}

function configMapNames(spec: PodSpec): ReferencedNames {
  const containers = containersOf(spec)
  const volumes = spec.volumes ?? []
  return [
    ...volumes.map((volume) => volume.configMap?.name),
    ...volumes.flatMap((volume) => (volume.projected?.sources ?? []).map((source) => source.configMap?.name)),
    ...containers.flatMap((container) =>
      (container.envFrom ?? []).map((source) => source.configMapRef?.name),
    ),
    ...containers.flatMap((container) =>
      (container.env ?? []).map((variable) => variable.valueFrom?.configMapKeyRef?.name),
    ),
  ]
}

function containersOf(spec: PodSpec): readonly Pick<Container, 'env' | 'envFrom'>[] {
  return [...(spec.containers ?? []), ...(spec.initContainers ?? []), ...(spec.ephemeralContainers ?? [])]
}

/** Returns the Secrets needed to mount a volume. Excludes those used only by controllers. */
export function volumeSecrets(volume: PersistentVolume): readonly SecretReference[] {
  const { spec } = volume
  const namespace = spec.claimRef?.namespace
  const azure = spec.azureFile
  const references: readonly (SecretReference | undefined)[] = [
    azure && { name: azure.secretName, namespace: azure.secretNamespace },
    spec.cephfs?.secretRef,
    spec.cinder?.secretRef,
    spec.csi?.nodeExpandSecretRef,
    spec.csi?.nodePublishSecretRef,
    spec.csi?.nodeStageSecretRef,
    spec.flexVolume?.secretRef,
    spec.iscsi?.secretRef,
    spec.rbd?.secretRef,
    spec.scaleIO?.secretRef,
    spec.storageos?.secretRef,
  ]
  return references
    .map((reference) =>
      reference ? { name: reference.name, namespace: reference.namespace || namespace } : undefined,
    )
    .filter(isDefined)
}

/** Volume types that reference no API objects. */
const plainVolumes = [
  'awsElasticBlockStore',
  'azureDisk',
  'cephfs',
  'cinder',
  'downwardAPI',
  'emptyDir',
  'fc',
  'flexVolume',
  'flocker',
  'gcePersistentDisk',
  'gitRepo',
  'hostPath',
  'image',
  'iscsi',
  'nfs',
  'photonPersistentDisk',
  'portworxVolume',
  'quobyte',
  'rbd',
  'scaleIO',
  'storageos',
  'vsphereVolume',
] as const

/**
 * Returns the first resource type that a pod references, if any. Unknown volume types count as references.
 */
export function referredResource(spec: PodSpec): string | undefined {
  if (spec.serviceAccountName || spec.serviceAccount) return 'serviceaccounts'
  if (secretNames(spec).some(Boolean)) return 'secrets'
  if (configMapNames(spec).some(Boolean)) return 'configmaps'
  if ((spec.resourceClaims ?? []).length > 0) return 'resourceclaims'
  return (spec.volumes ?? []).map(volumeResource).find((resource) => resource !== undefined)
}

function volumeResource(volume: Volume): string | undefined {
  if (plainVolumes.some((source) => volume[source] !== undefined)) return undefined
  if (volume.persistentVolumeClaim || volume.ephemeral) return 'persistentvolumeclaims'
  if (volume.csi) return 'csidrivers'
  if (volume.glusterfs) return 'endpoints'
  if (!volume.projected) return `objects through volume ${JSON.stringify(volume.name)} of unknown type`
  const other = (volume.projected.sources ?? []).find((source) => !source.downwardAPI)
  if (!other) return undefined
  if (other.serviceAccountToken) return 'serviceaccounts'
  if (other.clusterTrustBundle) return 'clustertrustbundles'
  return 'objects through a projected volume'
}

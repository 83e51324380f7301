/**
 * Types for objects that were read from the API server, which always sets a name, uid and resourceVersion.
 * Components import their kinds from here, and use `Unsaved` for an object that they have yet to create.
 */
import type * as api from './types.ts'

export interface PersistedMeta extends api.ObjectMeta {
  readonly name: string
  readonly uid: string
  readonly resourceVersion: string
}

export type Persisted<T> = T & { readonly metadata: PersistedMeta }

/** An object whose name is known, whether or not it has been stored. */
export type Named<T> = T & { readonly metadata: api.ObjectMeta & { readonly name: string } }

/** An object with a name and a uid but possibly no resourceVersion, such as one about to be stored. */
export type Identified<T> = T & {
  readonly metadata: api.ObjectMeta & { readonly name: string; readonly uid: string }
}

export type Unsaved<T> = Omit<T, 'metadata'> & { readonly metadata: api.ObjectMeta }

export type CSIDriver = Persisted<api.CSIDriver>
export type CSINode = Persisted<api.CSINode>
export type CSIStorageCapacity = Persisted<api.CSIStorageCapacity>
export type CertificateSigningRequest = Persisted<api.CertificateSigningRequest>
export type ClusterRole = Persisted<api.ClusterRole>
export type ConfigMap = Persisted<api.ConfigMap>
export type ControllerRevision = Persisted<api.ControllerRevision>
export type CronJob = Persisted<api.CronJob>
export type CustomResourceDefinition = Persisted<api.CustomResourceDefinition>
export type DaemonSet = Persisted<api.DaemonSet>
export type Deployment = Persisted<api.Deployment>
export type DeviceClass = Persisted<api.DeviceClass>
export type EndpointSlice = Persisted<api.EndpointSlice>
export type Endpoints = Persisted<api.Endpoints>
export type HorizontalPodAutoscaler = Persisted<api.HorizontalPodAutoscaler>
export type IPAddress = Persisted<api.IPAddress>
export type Job = Persisted<api.Job>
export type Namespace = Persisted<api.Namespace>
export type Node = Persisted<api.Node>
export type PersistentVolume = Persisted<api.PersistentVolume>
export type PersistentVolumeClaim = Persisted<api.PersistentVolumeClaim>
export type Pod = Persisted<api.Pod>
export type PodDisruptionBudget = Persisted<api.PodDisruptionBudget>
export type ReplicaSet = Persisted<api.ReplicaSet>
export type ReplicationController = Persisted<api.ReplicationController>
export type ResourceClaim = Persisted<api.ResourceV1ResourceClaim>
export type ResourceQuota = Persisted<api.ResourceQuota>
export type ResourceSlice = Persisted<api.ResourceSlice>
export type Secret = Persisted<api.Secret>
export type Service = Persisted<api.Service>
export type ServiceAccount = Persisted<api.ServiceAccount>
export type ServiceCIDR = Persisted<api.ServiceCIDR>
export type StatefulSet = Persisted<api.StatefulSet>
export type StorageClass = Persisted<api.StorageClass>
export type ValidatingAdmissionPolicy = Persisted<api.ValidatingAdmissionPolicy>
export type VolumeAttachment = Persisted<api.VolumeAttachment>

/** Narrows a decoded object to the type of its kind. */
import type { KubeObject } from '../kind.ts'
import type { Persisted } from '../persisted.ts'
import type * as api from '../types.ts'
import { trusted } from './json.ts'

interface KindTypes {
  APIService: api.APIService
  CertificateSigningRequest: api.CertificateSigningRequest
  CustomResourceDefinition: api.CustomResourceDefinition
  EndpointSlice: api.EndpointSlice
  Ingress: api.Ingress
  LocalSubjectAccessReview: api.LocalSubjectAccessReview
  Node: api.Node
  PersistentVolume: api.PersistentVolume
  PersistentVolumeClaim: api.PersistentVolumeClaim
  Pod: api.Pod
  PodDisruptionBudget: api.PodDisruptionBudget
  PriorityClass: api.PriorityClass
  ResourceClaim: api.ResourceV1ResourceClaim
  ResourceClaimTemplate: api.ResourceClaimTemplate
  ResourceSlice: api.ResourceSlice
  ResourceQuota: api.ResourceQuota
  SelfSubjectAccessReview: api.SelfSubjectAccessReview
  Service: api.Service
  ServiceCIDR: api.ServiceCIDR
  SubjectAccessReview: api.SubjectAccessReview
  /** The decoder does not require a spec. */
  TokenRequest: Partial<api.TokenRequest>
  VolumeAttachment: api.VolumeAttachment
}

/**
 * Decoding has checked the object against its kind's schema, so only the kind remains to be checked.
 * @throws TypeError for an object of another kind, which is a bug in the caller
 */
export function asKind<K extends keyof KindTypes>(
  kind: K,
  object: Persisted<KubeObject>,
): Persisted<KindTypes[K]>
export function asKind<K extends keyof KindTypes>(kind: K, object: Pick<KubeObject, 'kind'>): KindTypes[K]
export function asKind<K extends keyof KindTypes>(kind: K, object: Pick<KubeObject, 'kind'>): KindTypes[K] {
  if (object.kind !== kind) throw new TypeError(`expected a ${kind}, found a ${object.kind}`)
  return trusted(object)
}

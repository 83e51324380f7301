/**
 * Helpers for owner references. At most one reference has `controller: true`, which metadata-validation.ts
 * enforces.
 *
 * Source: k8s.io/apimachinery pkg/apis/meta/v1/controller_ref.go.
 */
import type { Resource } from '../kind.ts'
import type { Identified } from '../persisted.ts'
import type { ObjectMeta, OwnerReference } from '../types.ts'

export interface HasMetadata {
  readonly metadata: ObjectMeta
}

/** The reference to the controlling owner, or undefined. */
export function controllerOf(object: HasMetadata): OwnerReference | undefined {
  return object.metadata.ownerReferences?.find((reference) => reference.controller === true)
}

/** `group/version`, or just the version for core. */
export function apiVersionOf(resource: { readonly group: string; readonly version: string }): string {
  return resource.group === '' ? resource.version : `${resource.group}/${resource.version}`
}

/** Creates a reference to `owner` with `controller` and `blockOwnerDeletion` set. */
export function ownerReferenceFor<T>(owner: Identified<HasMetadata>, resource: Resource<T>): OwnerReference {
  return {
    apiVersion: apiVersionOf(resource),
    kind: resource.kind,
    name: owner.metadata.name,
    uid: owner.metadata.uid,
    controller: true,
    blockOwnerDeletion: true,
  }
}

/** Compares UIDs, so a recreated owner with the same name does not match. */
export function isControlledBy(object: HasMetadata, owner: HasMetadata): boolean {
  const uid = owner.metadata.uid
  return uid !== undefined && controllerOf(object)?.uid === uid
}

/** Splits `apps/v1` into group and version; `v1` is core. */
export function parseApiVersion(apiVersion: string): { readonly group: string; readonly version: string } {
  const slash = apiVersion.indexOf('/')
  if (slash < 0) return { group: '', version: apiVersion }
  return { group: apiVersion.slice(0, slash), version: apiVersion.slice(slash + 1) }
}

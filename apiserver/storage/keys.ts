/**
 * Storage keys have the form `/registry/<storagePath>/[<namespace>/]<name>`. The layout matches
 * kube-apiserver's, so each server can read the other's data.
 * Source: k8s.io/apiserver registry/generic/registry (NamespaceKeyFunc, KeyRootFunc).
 */
import type { Kind } from '../../lib/api/kind.ts'

const decoder = new TextDecoder()

export function keyBytes(key: string): Uint8Array {
  return Buffer.from(key)
}

export function keyText(key: Uint8Array): string {
  return decoder.decode(key)
}

/** The prefix of every object of a kind: `/registry/pods/`. */
export function kindPrefix(kind: { readonly storagePath: string }): string {
  return `/registry/${kind.storagePath}/`
}

/** Locates the objects of a kind in the store, and carries their type. */
export type StoredKind<T> = Pick<Kind<T>, 'storagePath' | 'namespaced' | '__type'>

/** The prefix of a collection: one namespace's objects, or all when `namespace` is undefined. */
export function collectionPrefix(
  kind: Pick<Kind, 'storagePath' | 'namespaced'>,
  namespace: string | undefined,
): string {
  return kind.namespaced && namespace ? `${kindPrefix(kind)}${namespace}/` : kindPrefix(kind)
}

export function storageKeyOf(
  kind: Pick<Kind, 'storagePath' | 'namespaced'>,
  namespace: string | undefined,
  name: string,
): string {
  return `${collectionPrefix(kind, namespace)}${name}`
}

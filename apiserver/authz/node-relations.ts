/**
 * Determines which objects are related to a node:
 *
 *     node ← pod ← ServiceAccount, Secret, ConfigMap
 *     node ← pod ← PersistentVolumeClaim ← PersistentVolume ← Secret
 *     node ← VolumeAttachment
 *
 * Mirror pods grant no access, because the node creates them itself.
 * Source: k8s.io/kubernetes plugin/pkg/auth/authorizer/node/graph.go.
 */
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { isMirrorPod } from '../../lib/api/core/pod-conditions.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import type { PersistentVolume, Pod } from '../../lib/api/persisted.ts'
import { resourceClaimNamesOf } from '../../lib/api/resource/pod-claims.ts'
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import type { CacherSet } from '../cacher/cacher-set.ts'
import { collectionPrefix } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { claimNames, refersTo, volumeSecrets } from './pod-references.ts'

const loadWaitMs = 5_000

/** The target of a request. */
export interface RequestedObject {
  readonly resource: string
  readonly namespace: string
  readonly name: string
}

interface StorageLocation {
  readonly storagePath: string
  readonly namespaced: boolean
}

/** The objects of a kind, in one namespace or in all. With `node`, pods on other nodes may be omitted. */
type Read = (
  kind: StorageLocation,
  namespace: string | undefined,
  node?: string,
) => Promise<readonly StoredObject[]>

export class NodeRelations {
  readonly #cachers: CacherSet

  constructor(cachers: CacherSet) {
    this.#cachers = cachers
  }

  /**
   * Whether an object is related to a node. A negative result is confirmed against current data, because the
   * pod may have just been bound.
   */
  async has(node: string, object: RequestedObject): Promise<boolean> {
    return (
      (await isRelated(this.#reader(false), node, object)) ||
      (await isRelated(this.#reader(true), node, object))
    )
  }

  #reader(isFresh: boolean): Read {
    return async (kind, namespace, node) => {
      const cacher = this.#cachers.for(kind)
      const prefix = collectionPrefix(kind, namespace)
      if (isFresh) return await this.#cachers.freshObjects(cacher, prefix, loadWaitMs, node)
      return (await this.#cachers.stale(kind)).list(prefix, node)
    }
  }
}

async function isRelated(read: Read, node: string, object: RequestedObject): Promise<boolean> {
  const { resource, namespace, name } = object
  switch (resource) {
    case 'pods':
      return (await podsOf(read, node, namespace)).some((pod) => pod.metadata.name === name)
    case 'persistentvolumeclaims':
      return await hasClaim(read, node, { namespace, name })
    case 'persistentvolumes': {
      const found = (await volumes(read)).find((volume) => volume.metadata.name === name)
      return found !== undefined && (await hasVolume(read, node, found))
    }
    case 'volumeattachments':
      return (await read(volumeAttachments, undefined))
        .map((stored) => asKind('VolumeAttachment', stored.object()))
        .some((attachment) => attachment.metadata.name === name && attachment.spec.nodeName === node)
    case 'resourceclaims':
      return (await grantingPodsOf(read, node, namespace)).some((pod) =>
        resourceClaimNamesOf(pod).includes(name),
      )
    case 'resourceslices':
      return (await read(resourceSlices, undefined))
        .map((stored) => asKind('ResourceSlice', stored.object()))
        .some((slice) => slice.metadata.name === name && slice.spec.nodeName === node)
    case 'secrets':
      return (await hasPodThatRefers(read, node, object)) || (await hasSecretOfVolume(read, node, object))
    default:
      return await hasPodThatRefers(read, node, object)
  }
}

async function podsOf(read: Read, node: string, namespace: string): Promise<readonly Pod[]> {
  if (namespace === '') return []
  return (await read(pods, namespace, node))
    .map((stored) => asKind('Pod', stored.object()))
    .filter((pod) => pod.spec.nodeName === node)
}

/** Returns the node's pods, excluding mirror pods. */
async function grantingPodsOf(read: Read, node: string, namespace: string): Promise<readonly Pod[]> {
  return (await podsOf(read, node, namespace)).filter((pod) => !isMirrorPod(pod))
}

async function hasPodThatRefers(read: Read, node: string, object: RequestedObject): Promise<boolean> {
  const own = await grantingPodsOf(read, node, object.namespace)
  return own.some(({ spec }) => refersTo(spec, object))
}

async function hasClaim(
  read: Read,
  node: string,
  claim: { readonly namespace?: string | undefined; readonly name?: string | undefined },
): Promise<boolean> {
  const own = await grantingPodsOf(read, node, claim.namespace ?? '')
  return own.some(({ metadata, spec }) => claimNames(metadata.name, spec).includes(claim.name ?? ''))
}

async function volumes(read: Read): Promise<readonly PersistentVolume[]> {
  return (await read(persistentVolumes, undefined)).map((stored) =>
    asKind('PersistentVolume', stored.object()),
  )
}

async function hasVolume(read: Read, node: string, volume: PersistentVolume): Promise<boolean> {
  const claim = volume.spec.claimRef
  return claim !== undefined && (await hasClaim(read, node, claim))
}

async function hasSecretOfVolume(read: Read, node: string, secret: RequestedObject): Promise<boolean> {
  for (const volume of await volumes(read)) {
    const isNamed = volumeSecrets(volume).some(
      ({ name, namespace }) => name === secret.name && namespace === secret.namespace,
    )
    if (isNamed && (await hasVolume(read, node, volume))) return true
  }
  return false
}

/**
 * The assume cache for storage: informer state overlaid with the scheduler's unconfirmed bindings. An assumed
 * object applies until the informer reports a newer version.
 *
 * Source: kube-scheduler `util/assumecache`.
 */
import { persistentVolumeClaims } from '../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../lib/api/core/persistent-volume.ts'
import { volumeClassOf } from '../lib/api/core/volume-binding.ts'
import { csiDrivers } from '../lib/api/storage/csi-driver.ts'
import { csiNodes } from '../lib/api/storage/csi-node.ts'
import { csiStorageCapacities } from '../lib/api/storage/csi-storage-capacity.ts'
import { storageClasses } from '../lib/api/storage/storage-class.ts'
import type {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
} from '../lib/api/persisted.ts'
import { type ApiObject, type Informer, type Informers, keyOf, objectKey } from '../lib/client/index.ts'

/** The informers behind the view. */
export interface StorageInformers {
  readonly claims: Informer<PersistentVolumeClaim>
  readonly volumes: Informer<PersistentVolume>
  readonly classes: Informer<StorageClass>
  readonly csiNodes: Informer<CSINode>
  readonly csiDrivers: Informer<CSIDriver>
  readonly capacities: Informer<CSIStorageCapacity>
}

/** Registers the informers. Call it before waiting for cache sync. */
export function storageInformers(informers: Informers): StorageInformers {
  return {
    claims: informers.for(persistentVolumeClaims).stale,
    volumes: informers.for(persistentVolumes).stale,
    classes: informers.for(storageClasses).stale,
    csiNodes: informers.for(csiNodes).stale,
    csiDrivers: informers.for(csiDrivers).stale,
    capacities: informers.for(csiStorageCapacities).stale,
  }
}

const classIndex = 'storage-class'

export class StorageView {
  readonly informers: StorageInformers
  readonly #claims = new Map<string, PersistentVolumeClaim>()
  readonly #volumes = new Map<string, PersistentVolume>()

  constructor(informers: StorageInformers) {
    this.informers = informers
    informers.volumes.addIndex(classIndex, (volume) => [volumeClassOf(volume)])
  }

  claim(namespace: string, name: string): PersistentVolumeClaim | undefined {
    const key = objectKey(namespace, name)
    return assumedOr(this.#claims, key, this.informers.claims.get(namespace, name))
  }

  volume(name: string): PersistentVolume | undefined {
    return assumedOr(this.#volumes, name, this.informers.volumes.get(undefined, name))
  }

  volumesOf(className: string): readonly PersistentVolume[] {
    return this.informers.volumes
      .byIndex(classIndex, className)
      .map((volume) => assumedOr(this.#volumes, keyOf(volume), volume) ?? volume)
  }

  storageClass(name: string): StorageClass | undefined {
    return this.informers.classes.get(undefined, name)
  }

  /** `claim` is a modified copy of the cached claim. */
  assumeClaim(claim: PersistentVolumeClaim): void {
    this.#claims.set(keyOf(claim), claim)
  }

  assumeVolume(volume: PersistentVolume): void {
    this.#volumes.set(keyOf(volume), volume)
  }

  /** Drops the assumed version of the claim. */
  forgetClaim(claim: PersistentVolumeClaim): void {
    this.#claims.delete(keyOf(claim))
  }

  forgetVolume(volume: PersistentVolume): void {
    this.#volumes.delete(keyOf(volume))
  }
}

function assumedOr<T extends ApiObject>(
  assumed: Map<string, T>,
  key: string,
  known: T | undefined,
): T | undefined {
  const found = assumed.get(key)
  if (found === undefined) return known
  if (found.metadata.resourceVersion === known?.metadata.resourceVersion) return found
  assumed.delete(key)
  return known
}

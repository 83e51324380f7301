/** Empty storage caches for tests to populate. */
import type {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
} from '../../lib/api/persisted.ts'
import { Cache } from '../../lib/client/index.ts'

export function emptyStorage() {
  return {
    claims: new Cache<PersistentVolumeClaim>(),
    volumes: new Cache<PersistentVolume>(),
    classes: new Cache<StorageClass>(),
    csiNodes: new Cache<CSINode>(),
    csiDrivers: new Cache<CSIDriver>(),
    capacities: new Cache<CSIStorageCapacity>(),
  }
}

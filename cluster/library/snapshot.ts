/** A cluster's objects at one moment: in memory, or as a backup file without keys. */
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { latestVersion } from '../../lib/api/features.ts'
import type { KeyValues } from '../../store/snapshot-file/snapshot-keys.ts'
import type { Origin } from './snapshot-file.ts'
import type { ClusterSnapshot, SnapshotSource } from './types.ts'

export class Snapshot implements ClusterSnapshot {
  readonly objects: KeyValues
  readonly origin: Origin

  constructor(objects: KeyValues, { kubernetesVersion, featureGates, nodes }: Origin) {
    this.objects = objects
    this.origin = { kubernetesVersion, featureGates, nodes }
  }

  async save(path: string | URL): Promise<void> {
    return (await import('./snapshot-file.ts')).writeSnapshotFile(absolute(path), this)
  }
}

/** Verifies a whole file. @throws Error if it is damaged; TypeError */
export async function openSnapshot(source: SnapshotSource): Promise<Snapshot> {
  if (source instanceof Snapshot) return source
  if (typeof source !== 'string' && !(source instanceof URL))
    throw new TypeError(`expected the result of cluster.snapshot() or the path of a file, found ${source}`)
  const { objects, origin } = await (await import('./snapshot-file.ts')).readSnapshotFile(absolute(source))
  return new Snapshot(objects, origin)
}

/** @throws RangeError if the objects may have fields that the cluster's release does not know */
export function requireCompatible({ origin }: Snapshot, settings: Origin): void {
  const [saved, own] = [origin, settings].map(({ kubernetesVersion = latestVersion }) => kubernetesVersion)
  if (`${saved}` > `${own}`)
    throw new RangeError(`cannot use a snapshot of Kubernetes ${saved} in a cluster of ${own}`)
}

function absolute(path: string | URL): string {
  return path instanceof URL ? fileURLToPath(path) : resolve(path)
}

/** A cluster's objects at one moment: in memory, or as a backup file without keys. */
import { resolve } from 'node:path'
import { latestVersion } from '../../lib/api/features.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { KeyValues } from '../../store/snapshot-file/snapshot-keys.ts'
import { pathOf } from './manifests.ts'
import type { SnapshotOrigin } from './snapshot-file.ts'
import type { ClusterSnapshot, SnapshotSource } from './types.ts'

export class LibrarySnapshot implements ClusterSnapshot {
  readonly objects: KeyValues
  readonly origin: SnapshotOrigin

  constructor(objects: KeyValues, { kubernetesVersion, featureGates, nodes }: SnapshotOrigin) {
    this.objects = objects
    this.origin = { kubernetesVersion, featureGates, nodes }
  }

  async save(path: string | URL): Promise<void> {
    return (await import('./snapshot-file.ts')).writeSnapshotFile(absolute(path), this)
  }
}

/** A file is read and verified in full. @throws Error if it is damaged; TypeError */
export async function openSnapshot(source: SnapshotSource): Promise<LibrarySnapshot> {
  if (source instanceof LibrarySnapshot) return source
  if (pathOf(source) === undefined)
    throw new TypeError(`expected the result of cluster.snapshot() or the path of a file, found ${source}`)
  const { objects, origin } = await (await import('./snapshot-file.ts')).readSnapshotFile(absolute(source))
  return new LibrarySnapshot(objects, origin)
}

/** @throws RangeError if the objects may have fields that the cluster's release does not know */
export function requireCompatible({ origin }: LibrarySnapshot, settings: SnapshotOrigin): void {
  const saved = origin.kubernetesVersion ?? latestVersion
  const own = settings.kubernetesVersion ?? latestVersion
  if (saved > own) throw new RangeError(`cannot use a snapshot of Kubernetes ${saved} in a cluster of ${own}`)
}

function absolute(path: SnapshotSource): string {
  return resolve(defined(pathOf(path), 'a path or a URL'))
}

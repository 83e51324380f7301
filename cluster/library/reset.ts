/** Returns a running cluster to a snapshot. */
import { rewind } from '../state/backup/rewind.ts'
import { isOfKind } from '../../lib/faults/active/fault-target.ts'
import type { ClusterBackend } from './backend.ts'
import type { LibrarySnapshot } from './snapshot.ts'

/** The controllers and schedulers restart, so that their caches and queues do not outlive the reset. */
export async function resetCluster(backend: ClusterBackend, { objects }: LibrarySnapshot): Promise<void> {
  const writers = (await backend.status())
    .map(({ name }) => name)
    .filter((name) => isOfKind(name, 'controller-manager', 'scheduler'))
  await backend.act('kill', writers)
  try {
    await backend.track(rewind(backend.platform, backend.store(), objects))
  } finally {
    await backend.act('start', writers)
  }
}

/** Writes a definition in which this machine may have another address. */
import type { Platform } from '../../lib/platform/platform.ts'
import { type ClusterFile, writeClusterFile } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { Journal } from '../state/directory/journal.ts'

/**
 * A control-plane machine tells the store in an operation, which is recorded first so that no crash loses it.
 * A worker's heartbeats announce its address.
 */
export function defineAddress(
  platform: Pick<Platform, 'files' | 'disk'>,
  { cluster, dir }: FoundCluster,
  before: ClusterFile | undefined,
): void {
  const { machine } = cluster
  if (machine?.role === 'control-plane' && before && before.machine?.address !== machine.address)
    new Journal(platform, dir).record({
      intent: { kind: 'address change' },
      isCommitted: true,
      completed: [],
    })
  writeClusterFile(platform.files, dir, cluster)
}

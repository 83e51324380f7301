/** What `skedia/testing` needs of a cluster beyond its public interface. */
import type { ClusterBackend } from './backend.ts'
import type { LibrarySettings } from './settings.ts'

export interface ClusterInternals
  extends Pick<ClusterBackend, 'platform' | 'send' | 'track' | 'client' | 'cleanups' | 'kubeconfigPath'> {
  /** Aborts before anything is stopped or removed. */
  readonly closed: AbortSignal
  readonly settings: LibrarySettings
}

/** The keys are the objects that `startCluster()` returns. */
export const clusterInternals = new WeakMap<object, ClusterInternals>()

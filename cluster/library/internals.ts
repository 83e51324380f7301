/** What `skedia/testing` needs of a cluster beyond its public interface. */
import type { Backend } from './backend.ts'
import type { Settings } from './settings.ts'

export interface ClusterInternals
  extends Pick<Backend, 'platform' | 'send' | 'track' | 'client' | 'cleanups' | 'kubeconfigPath'> {
  /** Aborts before anything is stopped or removed. */
  readonly closed: AbortSignal
  readonly settings: Settings
}

/** The keys are the objects that `startCluster()` returns. */
export const clusterInternals = new WeakMap<object, ClusterInternals>()

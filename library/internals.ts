/** What `skedia/testing` needs of a cluster beyond its public interface. */
import type { Backend } from './backend.ts'

export interface ClusterInternals extends Pick<Backend, 'platform' | 'send' | 'track'> {
  /** Aborts before anything is stopped or removed. */
  readonly closed: AbortSignal
  readonly runtime: 'fake' | 'runc'
}

/** By `Cluster`. */
export const clusterInternals = new WeakMap<object, ClusterInternals>()

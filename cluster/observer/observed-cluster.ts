/** What the dashboard's observer needs of a cluster. The supervisor and a simulated cluster both have it. */
import type { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import type { TracedFailover } from '../../lib/trace/failovers.ts'
import type { Trace } from '../../lib/trace/trace.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import type { ClusterStatus } from '../supervisor/cluster-status.ts'
import type { ProcessObservation } from '../supervisor/observation.ts'

export interface ObservedCluster {
  readonly cluster: ClusterFile
  readonly faults: ActiveFaults
  /** When a fault last hit the store, on the monotonic clock. */
  readonly lastStoreFaultMs: number | undefined
  observeAll(): Promise<readonly ProcessObservation[]>
  status(observations: readonly ProcessObservation[]): Promise<ClusterStatus>
}

/** The elections that the cluster's processes have recorded. */
export interface ElectionSource {
  read(): Elections
  /** Fetches the records of other hosts, if there can be any. */
  fetchRemote?(): Promise<void>
}

export interface Elections {
  /** Changes with the trace. */
  readonly version: string
  readonly trace: Trace
  readonly failovers: readonly TracedFailover[]
}

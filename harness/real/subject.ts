/** The interface of the store under test. */
import type { FaultActor } from '../../lib/faults/actions.ts'
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { Undo } from '../../lib/faults/target.ts'
import type { StoreClient } from '../../store/client/index.ts'

/** The Raft log is kept so short that a member often needs a snapshot after a fault. */
export const logLimits = { snapshotEntries: 60, catchUpEntries: 40 }

export interface CheckSubject extends FaultActor {
  readonly title: string
  readonly members: readonly string[]
  /** Whether other clients use the store. If so, the check deletes its own keys at the end. */
  readonly isShared: boolean
  /** Whether the check compacts the store, and has started its members with `logLimits`. */
  readonly isCompacted: boolean
  /**
   * Whether a member's status has its current term. etcd reports the term of its last applied entry.
   */
  readonly hasExactTerms: boolean
  /** A client of one member, or of all. */
  connect(member: string | undefined): StoreClient
  impair(impairment: Impairment): Promise<Undo | undefined>
  /** Absent unless each member has a small disk of its own. */
  fillDisk?(member: string): Promise<Undo>
  /** Drops what the disk of a killed member has not synced. */
  cutDiskPower?(member: string): Promise<void>
  /** A message for each member that exited unexpectedly. */
  crashes(): Promise<readonly string[]>
  /** Where the members record their elections, if they do. */
  readonly electionsDir?: string | undefined
  logFileOf(member: string): string
  close(): Promise<void>
}

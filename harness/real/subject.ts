/** The interface of the store under test. */
import type { Actor } from '../../lib/faults/actions.ts'
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { Undo } from '../../lib/faults/target.ts'
import type { StoreClient } from '../../store/client/index.ts'

/** With so short a log, a member that returns often needs a snapshot. */
export const logLimits = { snapshotEntries: 60, catchUpEntries: 40 }

export interface Subject extends Actor {
  readonly title: string
  readonly members: readonly string[]
  /** Whether other clients use it. If so, the check deletes its keys at the end. */
  readonly isShared: boolean
  /** Whether the check compacts it, and has started it with `logLimits`. */
  readonly isCompacted: boolean
  /**
   * Whether a member's status has its current term. etcd reports that of the last entry that it has applied.
   */
  readonly hasExactTerms: boolean
  /** A client of one member, or of all. */
  connect(member: string | undefined): StoreClient
  impair(impairment: Impairment): Promise<Undo | undefined>
  /** Only members that have a small disk of their own. */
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

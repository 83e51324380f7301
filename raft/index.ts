/** Entry point of the Raft module. The contracts are in `raft-node.ts` and `state-machine.ts`. */
export { beginWal, type BeginWalOptions } from './driver/begin-wal.ts'
export { openRaftNode, type RaftNodeOptions } from './driver/open-raft-node.ts'
export { defaultTuning, type RaftTuning } from './driver/tuning.ts'
export type {
  ChangeResult,
  LeadershipChange,
  ProposeResult,
  RaftActivity,
  RaftHandlers,
  RaftMember,
  RaftNode,
  RaftRole,
  RaftStatus,
  ReadIndexResult,
} from './raft-node.ts'
export type {
  AppliedEntry,
  PeerDirectory,
  SnapshotMeta,
  SnapshotReader,
  SnapshotWriter,
  StateMachine,
} from './state-machine.ts'
export type { ConfState, Entry, EntryKind, LogIndex, LogPosition, MemberId, Term } from './types.ts'
export { toLogIndex, toMemberId, toTerm } from './types.ts'
export type { ConfChange, SingleChange } from './conf-change.ts'
export type { NewClusterOptions, NewClusterPlan } from './driver/new-cluster.ts'
export { entryBytesMax } from './raw-node.ts'
export { discoverMembers } from './transport/discovery.ts'
export { WalError } from './wal/recovery.ts'

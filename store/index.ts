/** Entry point for running and administering members. Clients import `client/index.ts`. */
export type { Backend, BackendHost } from './backend/backend.ts'
export { MemoryBackendHost, type MemoryBackendOptions } from './backend/memory/memory-backend.ts'
export { BackendError } from './errors.ts'
export { requestBytesLargest, type StoreMemberConfig } from './server/config.ts'
export { clusterIdOf, DataDirectoryError } from './server/identity.ts'
export { replaceMember } from './members/replace-call.ts'
export { JoinError } from './members/join.ts'
export {
  MemberRemoved,
  startStoreMember,
  type StoreMember,
} from './server/member.ts'
export { type RandomAccessFile, SnapshotFileError } from './snapshot-file/bolt-reader.ts'
export {
  defaultBumpRevision,
  type RestoreOptions,
  type RestoreResult,
  restoreSnapshot,
} from './snapshot-file/snapshot-restore.ts'
export { type LogEnd, type OfflineMember, readLogEnd, salvageSnapshot } from './server/offline.ts'
export { type KeyValues, readSnapshotKeys, snapshotOfKeys } from './snapshot-file/snapshot-keys.ts'
export { fetchSnapshot, SnapshotRefused } from './snapshot-file/snapshot-fetch.ts'
export { readSnapshotStatus, type SnapshotStatus } from './snapshot-file/snapshot-status.ts'
export { type ClusterCalls, clusterCalls, type ListedMember } from './members/cluster-calls.ts'
export { etcdVersion } from './server/etcd/version.ts'

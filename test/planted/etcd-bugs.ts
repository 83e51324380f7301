/**
 * The bugs in the track record of etcd's robustness tests (tests/robustness/README.md), named after their
 * issues. Skedia's store is built differently, so each is planted where it has the same effect. Issue 20271
 * has no counterpart: it is a race with a defragmentation that replaces the database file, which none does
 * here.
 */
import type { SourcePatch } from '../../harness/sim/search/patch.ts'

export const etcdBugs: readonly SourcePatch[] = [
  {
    name: 'etcd-13766-the-stored-index-is-ahead-of-the-data',
    file: 'store/machine/state-machine.ts',
    find: 'file: { database, index, metadata },',
    replace: 'file: { database, index: state.index, metadata: encodeMetadata(state, { withTables: true }) },',
  },
  {
    name: 'etcd-14370-a-single-member-responds-before-its-sync',
    file: 'raft/replication.ts',
    find: '? log.stableIndex :',
    replace: '? (state.confState.voters.length === 1 ? log.lastIndex : log.stableIndex) :',
  },
  {
    name: 'etcd-14571-a-restart-forgets-the-permissions',
    file: 'store/machine/metadata.ts',
    find: 'state.auth.restore(metadata.auth)',
    replace:
      'state.auth.restore({ ...metadata.auth, roles: metadata.auth.roles.map((role) => ({ ...role, permissions: [] })) })',
  },
  {
    name: 'etcd-14685-a-checkpoint-falls-inside-an-entry',
    file: 'store/machine/state-machine.ts',
    find: 'if (this.isApplying) return this.whenConsistent(() => this.checkpoint(done))',
    replace: '',
  },
  {
    name: 'etcd-15220-progress-overtakes-a-watch-of-the-stream',
    file: 'store/server/etcd/watch-session.ts',
    find: '!watcher.isSynced ||',
    replace: '',
  },
  {
    name: 'etcd-15271-a-watch-goes-back-after-a-snapshot',
    file: 'store/watch/watch-hub.ts',
    find: 'this.#allFallBehind(this.#revision + 1)',
    replace:
      'for (const each of this.#all) if (each.isSynced) each.next = 0; this.#allFallBehind(this.#revision + 1)',
  },
  {
    name: 'etcd-17247-a-stored-change-is-read-twice',
    file: 'store/machine/state-machine.ts',
    find: 'isLast = isLastOfRevision(change.record)',
    replace: 'isLast = isLastOfRevision(change.record); if (sub > 0) yield change',
  },
  {
    name: 'etcd-17529-a-starved-watch-jumps-over-a-compaction',
    file: 'store/watch/watch-hub.ts',
    find: 'this.#end(watcher, compactedError(watcher.next, source.compactRevision))',
    replace: 'watcher.next = source.compactRevision + 1',
  },
  {
    name: 'etcd-17780-a-restart-loses-a-compacted-revision',
    file: 'store/machine/metadata.ts',
    find: 'state.mvcc.revision,',
    replace: 'state.mvcc.revision - Number(state.mvcc.revision === state.mvcc.compactRevision),',
  },
  {
    name: 'etcd-18055-a-second-snapshot-reuses-a-database-that-is-being-removed',
    file: 'store/machine/state-machine.ts',
    find: 'this.#lastDatabase += 1',
    replace: "this.#lastDatabase = this.#current.database === 'db-1' ? 2 : 1",
  },
  {
    name: 'etcd-18089-compaction-removes-the-deletion-at-its-revision',
    file: 'store/mvcc/garbage.ts',
    find: 'this.#table.main(slot) + 1',
    replace: 'this.#table.main(slot)',
  },
  {
    name: 'etcd-18667-only-one-member-refuses-a-compacted-read-in-a-transaction',
    file: 'store/txn/txn.ts',
    find: 'checkBranch(state, branch) const results',
    replace:
      "try { checkBranch(state, branch) } catch (error) { if (wantsResults || error.code !== 'compacted') throw error }; const results",
  },
  {
    name: 'etcd-19179-a-watch-at-the-compact-revision-misses-a-deletion',
    file: 'store/watch/watch-hub.ts',
    find: 'for (const change of source.changesAt(revision).changes) {',
    replace:
      'for (const change of source.changesAt(revision).changes) { if (revision === source.compactRevision && isTombstone(change.record)) continue;',
  },
  {
    name: 'etcd-20221-a-future-watch-gets-older-events',
    file: 'store/watch/watch-hub.ts',
    find: 'watcher.next > revision ||',
    replace: '',
  },
  {
    name: 'etcd-20221-a-future-watch-gets-progress',
    file: 'store/watch/watch-hub.ts',
    find: 'this.#revision < watcher.next - 1',
    replace: 'false',
  },
  {
    name: 'etcd-20418-a-read-is-confirmed-by-an-earlier-round',
    file: 'raft/read-index.ts',
    find: 'ack.readId !== round.id) return',
    replace: 'ack.readId === 0) return',
  },
]

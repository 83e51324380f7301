/** Bugs to plant in cluster operations. The first three are those of release 0.3.0. */
import type { SourcePatch } from '../../harness/sim/search/patch.ts'

export const operationsBugs: readonly SourcePatch[] = [
  {
    name: 'a-recovery-forces-the-live-directory',
    file: 'cluster/operations/rebuild/rebuild.ts',
    find: 'this.#running().cluster, { name, directory })',
    replace: "this.#running().cluster, { name, directory: this.#site.dir + '/data/' + name })",
  },
  {
    name: 'a-restore-adds-a-constant-to-the-revision',
    file: 'cluster/operations/rebuild/rebuild.ts',
    find: 'Math.max(formerRevision, complete(readSnapshotStatus(platform.crypto, source)).revision), )',
    replace: '0) * 0 + complete(readSnapshotStatus(platform.crypto, source)).revision + defaultBumpRevision',
  },
  {
    name: 'status-advises-a-recovery-whenever-the-quorum-is-missing',
    file: 'cluster/supervisor/status-problems.ts',
    find: 'switch (verdict)',
    replace: "switch ('lost')",
  },
  {
    name: 'a-start-ignores-an-unfinished-rebuild',
    file: 'cluster/operations/rebuild/rebuild.ts',
    find: 'await (entry.isCommitted ? runOperation(attempt, entry, operation) : undoOperation(attempt, entry, operation))',
    replace: 'await undoOperation(attempt, { ...entry, isCommitted: false }, operation)',
  },
  {
    name: 'operations-take-no-lock-in-the-store',
    file: 'cluster/operations/store-lock.ts',
    find: 'cluster.machine === undefined || isWorker(cluster)',
    replace: 'cluster',
  },
  {
    name: 'the-staged-definition-is-not-synced',
    file: 'cluster/operations/rebuild/rebuild.ts',
    find: '0o644 : 0o600, isDurable: true',
    replace: '0o644 : 0o600',
  },
]

/** Bugs to plant in the store: reads, transactions, history, watches and leases. */
import type { SourcePatch } from '../../harness/sim/search/patch.ts'

export const storeBugs: readonly SourcePatch[] = [
  {
    name: 'an-uncommitted-entry-counts-as-a-fork',
    file: 'raft/driver/fork-guard.ts',
    find: 'Math.max(log.commitIndex, this.#committedBeforeRestart)',
    replace: 'log.lastIndex',
  },
  {
    name: 'a-restart-forgets-the-lineage',
    file: 'store/machine/metadata.ts',
    find: 'metadata.lineage.length > 0',
    replace: 'false',
  },
  {
    name: 'a-write-takes-another-terms-outcome',
    file: 'store/server/proposals.ts',
    find: 'const isOurs = pending.term === term',
    replace: 'const isOurs = true',
  },
  {
    name: 'an-unknown-outcome-is-called-safe-to-retry',
    file: 'store/server/proposals.ts',
    find: "'unknown-outcome',",
    replace: "'no-leader',",
  },
  {
    name: 'a-checkpoint-file-is-not-synced',
    file: 'store/machine/checkpoint-file.ts',
    find: 'next.sync((error) => {',
    replace: ';((then) => then())((error) => {',
  },
  {
    name: 'a-restart-forgets-the-compaction',
    file: 'store/mvcc/mvcc.ts',
    find: 'this.compact(options.compactRevision)',
    replace: '',
  },
  {
    name: 'one-true-compare-is-enough',
    file: 'store/txn/compare.ts',
    find: 'if (!succeeded) break',
    replace: 'if (succeeded) break',
  },
  {
    name: 'deleting-a-missing-key-takes-a-revision',
    file: 'store/txn/txn.ts',
    find: 'const keys = mvcc.keysIn(range)',
    replace:
      'const keys = mvcc.keysIn(range); if (keys.length === 0) { mvcc.put(range.start, new Uint8Array(0)); mvcc.delete(range.start) }',
  },
  {
    name: 'a-recreated-key-gets-a-wrong-create-revision',
    file: 'store/mvcc/mvcc.ts',
    find: 'before === 0 ? modRevision',
    replace: 'slot < 0 ? modRevision',
  },
  {
    name: 'the-compact-revision-is-refused',
    file: 'store/txn/read-range.ts',
    find: 'revision < mvcc.compactRevision',
    replace: 'revision <= mvcc.compactRevision',
  },
  {
    name: 'compaction-takes-one-revision-too-many',
    file: 'store/mvcc/mvcc.ts',
    find: 'addPut(slot, fields.modRevision)',
    replace: 'addPut(slot, fields.modRevision - 1)',
  },
  {
    name: 'a-deleted-key-appears-in-a-historical-read',
    file: 'store/mvcc/mvcc.ts',
    find: 'if (stored === undefined || stored.isTombstone) return true',
    replace: 'if (stored === undefined) return true',
  },
  {
    name: 'a-limit-truncates-the-count',
    file: 'store/mvcc/mvcc.ts',
    find: 'more: count > page.records.length, count }',
    replace: 'more: count > page.records.length, count: page.records.length }',
  },
  {
    name: 'a-watch-resumes-one-revision-late',
    file: 'store/client/watch-stream.ts',
    find: 'this.#avoid = this.#at',
    replace: 'this.#avoid = this.#at; this.#next += 1',
  },
  {
    name: 'a-watch-skips-changes-from-a-snapshot',
    file: 'store/watch/watch-hub.ts',
    find: 'if (watcher.isSynced) this.#fallBehind(watcher, next)',
    replace: ';',
  },
  {
    name: 'a-revision-is-split-over-batches',
    file: 'store/watch/watch-hub.ts',
    find: 'this.#deliver(watcher, { revision: last.revision, events })',
    replace:
      'events.forEach((event) => this.#deliver(watcher, { revision: last.revision, events: [event] }))',
  },
  {
    name: 'a-slow-watcher-loses-events',
    file: 'store/watch/watch-hub.ts',
    find: 'else this.#fallBehind(watcher, revisions[0]?.revision ?? last.revision)',
    replace: '',
  },
  {
    name: 'the-previous-value-is-the-new-one',
    file: 'store/watch/watch-hub.ts',
    find: 'source.recordAt(previous)',
    replace: 'change.record',
  },
  {
    name: 'leases-run-on-the-wall-clock',
    file: 'store/server/lease-clock.ts',
    find: 'this.#clock = clock',
    replace: 'this.#clock = { monotonicMs: () => clock.wallMs() }',
  },
  {
    name: 'a-renewal-does-not-extend-the-lease',
    file: 'store/lease/lease-table.ts',
    find: 'this.#leases.set(id, renewed)',
    replace: '',
  },
  {
    name: 'a-new-lease-never-expires',
    file: 'store/lease/lease-table.ts',
    find: 'this.#noneBeforeMs = Math.min(this.#noneBeforeMs, lease.expiresAtMs)',
    replace: 'this.#noneBeforeMs = Infinity',
  },
  {
    name: 'a-lease-deletes-a-detached-key',
    file: 'store/mvcc/lease-keys.ts',
    find: 'keys?.delete(key)',
    replace: '',
  },
  {
    name: 'a-read-does-not-wait-for-the-apply',
    file: 'store/server/reads.ts',
    find: 'this.#appliedIndex() >= result.index',
    replace: 'true',
  },
  {
    name: 'a-compacted-revision-is-read',
    file: 'store/txn/read-range.ts',
    find: 'revision > 0 && revision < mvcc.compactRevision',
    replace: 'false',
  },
  {
    name: 'progress-overtakes-events',
    file: 'store/watch/watch-hub.ts',
    find: 'if (watcher.isSynced) this.#sendProgress(watcher)',
    replace: 'if (true) this.#sendProgress(watcher)',
  },
]

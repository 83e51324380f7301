/**
 * Surviving mutants that cannot change behaviour, by id, with the reason. These are model-labelled: a
 * language model read the code. A mutant that only wastes work or changes an error's text does not belong
 * here.
 */
export const equivalents: Readonly<Record<string, string>> = {
  'remove raft/wal/wal.ts: if (this.#currentRef) #2': 'a frame is synced only after its segment has begun',
  'remove raft/wal/wal.ts: if (!batch)': 'the lines above it have closed a batch, or returned',
  'remove raft/log.ts: if (!last)': 'the only caller checks that there is an entry',
  'remove store/server/reads.ts: if (this.#ready.length > 0) #2': 'serving an empty list does nothing',
  'remove store/server/reads.ts: if (this.#waiting.length + this.#ready.length === 0)':
    'filtering empty lists does nothing',
  'remove raft/driver/forwarding.ts: if (!this.#queue.some(isLate))':
    'it stores an equal queue and fails nothing',
  'remove raft/roles/follower.ts: if (role.leaderId)': 'without a leader no read is forwarded',
  'remove store/watch/watch-hub.ts: if (!found)': 'it stores the value that the map already has',
  'remove store/mvcc/mvcc.ts: if (!this.#isLive(slot))': 'all callers pass live keys',
  'remove store/server/proposals.ts: if (over.length === 0)': 'it stores an equal list and settles nothing',
  'remove store/watch/change-log.ts: if (this.#first !== 0 && this.#last + 1 !== revision)':
    'an assertion that the only caller cannot fail',
  'remove store/txn/txn.ts: if (run.wantsResults)': 'the caller discards results that it has not requested',
  'remove store/txn/txn.ts: if (run.wantsResults) #2':
    'the caller discards results that it has not requested',
  'remove apiserver/registry/deletion.ts: if (object.metadata.deletionTimestamp === undefined)':
    'an object that is not being deleted has no grace period to shorten',
  'remove apiserver/cacher/event-ring.ts: if (!first)':
    'an empty window is within both limits, so the loop ends',
}

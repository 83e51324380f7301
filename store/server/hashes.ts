/**
 * Hashes of this member's own state, to be compared with its peers'. The key space's is kept running
 * (`mvcc/space-hash`), so asking costs nothing but at revisions far back, which are read in small steps.
 */
import type { Clock } from '../../platform/clock.ts'
import { crc32c } from '../../platform/crc32c.ts'
import { StoreError } from '../client/store-client.ts'
import { encodeMetadata } from '../machine/metadata.ts'
import type { Mvcc } from '../mvcc/mvcc.ts'
import { recordChecksum } from '../mvcc/record.ts'
import { scrambled } from '../mvcc/space-hash.ts'
import { checkRevision } from '../txn/read-range.ts'
import type { Answer } from './answer.ts'
import type { Replica } from './replica.ts'

export interface KeySpaceHash {
  readonly hash: number
  /** Equal hashes mean something only at equal compact revisions. */
  readonly compactRevision: number
  /** The store's revision. */
  readonly revision: number
  /** The revision that was hashed. */
  readonly hashRevision: number
}

/** Revisions read in one go. */
const stepRevisions = 200

/** From the oldest revision whose hash is at hand back to an older one. */
interface WayBack {
  /** As of the start. */
  readonly mvcc: Mvcc
  readonly revision: number
  at: number
  /** Sum of the records made after `at`, as far as they are no longer at hand. */
  later: number
}

export class HashOperations {
  readonly #replica: Replica
  readonly #clock: Clock

  constructor(replica: Replica, clock: Clock) {
    this.#replica = replica
    this.#clock = clock
  }

  /** Of all replicated state: the same on members that have applied the same entry last. */
  hash(answer: Answer<{ readonly hash: number; readonly revision: number }>): void {
    this.#replica.read(true, answer, () => {
      const { state } = this.#replica.machine
      const { revision, hash } = state.mvcc
      return { revision, hash: crc32c(encodeMetadata(state, { withTables: true }), hash.at(revision)) }
    })
  }

  /** Of the key space at `revision`; 0: now. Errors: `compacted`, `future-revision`. */
  hashKv(revision: number, answer: Answer<KeySpaceHash>): void {
    this.#replica.read<number>(
      true,
      (start) => {
        const { mvcc } = this.#replica.machine.state
        if (start instanceof Error) answer(start)
        else this.#stepBack({ mvcc, revision: start, at: mvcc.hash.firstRecent, later: 0 }, answer)
      },
      () => {
        checkRevision(this.#replica.machine.state.mvcc, revision)
        return revision || this.#replica.machine.state.mvcc.revision
      },
    )
  }

  /** Takes the records of `(revision, at]` from the sum, some at a time; then there is an answer. */
  #stepBack(back: WayBack, answer: Answer<KeySpaceHash>): void {
    const { revision, mvcc } = back
    const result = this.#replica.guard(() => {
      if (mvcc !== this.#replica.machine.state.mvcc) {
        throw new StoreError('unavailable', 'a snapshot took the place of what was being hashed; ask again')
      }
      checkRevision(mvcc, revision)
      const until = Math.max(revision, back.at - stepRevisions)
      for (; back.at > until; back.at -= 1) {
        for (const { record } of this.#replica.machine.changesAt(back.at).changes)
          back.later += scrambled(recordChecksum(record))
      }
      return back.at <= revision
    })
    if (result instanceof StoreError) answer(result)
    else if (!result) this.#clock.setTimer(1, () => this.#stepBack(back, answer))
    else answer(this.#at(revision, back.later))
  }

  #at(hashRevision: number, later: number): KeySpaceHash {
    const { hash, revision, compactRevision } = this.#replica.machine.state.mvcc
    const sum = hash.at(Math.max(hashRevision, hash.firstRecent)) - (later % 2 ** 32)
    return { hash: sum >>> 0, compactRevision, revision, hashRevision }
  }
}

/**
 * Hashes of the local state, for comparison with peers. The key space hash is maintained incrementally
 * (`mvcc/space-hash.ts`), so recent revisions need no reads. Older revisions are computed in small steps.
 */
import type { Clock } from '../../platform/clock.ts'
import { crc32c } from '../../platform/crc32c.ts'
import { StoreError } from '../client/store-client.ts'
import { encodeMetadata } from '../machine/metadata.ts'
import type { Mvcc } from '../mvcc/mvcc.ts'
import { recordChecksum } from '../mvcc/record.ts'
import { scrambled } from '../mvcc/space-hash.ts'
import { checkRevision } from '../txn/read-range.ts'
import type { Responder } from './responder.ts'
import type { Replica } from './replica.ts'

export interface KeySpaceHash {
  readonly hash: number
  /** Hashes are comparable only if their compact revisions are equal. */
  readonly compactRevision: number
  /** The store's revision. */
  readonly revision: number
  /** The revision that was hashed. */
  readonly hashRevision: number
}

/** Number of revisions read per step. */
const stepRevisions = 200

/** The state of a scan backwards from the oldest cached hash to an earlier revision. */
interface HashScan {
  /** The key space when the scan started. */
  readonly mvcc: Mvcc
  readonly revision: number
  at: number
  /** The summed hashes of the records scanned so far. */
  later: number
}

export class HashOperations {
  readonly #replica: Replica
  readonly #clock: Clock

  constructor(replica: Replica, clock: Clock) {
    this.#replica = replica
    this.#clock = clock
  }

  /** Hashes all replicated state. Members at the same applied index return the same value. */
  hash(respond: Responder<{ readonly hash: number; readonly revision: number }>): void {
    this.#replica.read(true, respond, () => {
      const { state } = this.#replica.machine
      const { revision, hash } = state.mvcc
      return { revision, hash: crc32c(encodeMetadata(state, { withTables: true }), hash.at(revision)) }
    })
  }

  /** Hashes the key space at `revision` (0 for current). Errors: `compacted`, `future-revision`. */
  hashKv(revision: number, respond: Responder<KeySpaceHash>): void {
    this.#replica.read<number>(
      true,
      (start) => {
        const { mvcc } = this.#replica.machine.state
        if (start instanceof Error) respond(start)
        else this.#stepBack({ mvcc, revision: start, at: mvcc.hash.firstRecent, later: 0 }, respond)
      },
      () => {
        checkRevision(this.#replica.machine.state.mvcc, revision)
        return revision || this.#replica.machine.state.mvcc.revision
      },
    )
  }

  /** Subtracts the records in `(revision, at]` from the sum in steps, then responds. */
  #stepBack(back: HashScan, respond: Responder<KeySpaceHash>): void {
    const { revision, mvcc } = back
    const result = this.#replica.guard(() => {
      if (mvcc !== this.#replica.machine.state.mvcc) {
        throw new StoreError('unavailable', 'a snapshot was installed during hashing; try again')
      }
      checkRevision(mvcc, revision)
      const until = Math.max(revision, back.at - stepRevisions)
      for (; back.at > until; back.at -= 1) {
        for (const { record } of this.#replica.machine.changesAt(back.at).changes)
          back.later += scrambled(recordChecksum(record))
      }
      return back.at <= revision
    })
    if (result instanceof StoreError) respond(result)
    else if (!result) this.#clock.setTimer(1, () => this.#stepBack(back, respond))
    else respond(this.#at(revision, back.later))
  }

  #at(hashRevision: number, later: number): KeySpaceHash {
    const { hash, revision, compactRevision } = this.#replica.machine.state.mvcc
    const sum = hash.at(Math.max(hashRevision, hash.firstRecent)) - (later % 2 ** 32)
    return { hash: sum >>> 0, compactRevision, revision, hashRevision }
  }
}

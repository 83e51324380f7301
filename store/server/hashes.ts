/**
 * Hashes of the local state, for comparison with peers. The key space hash is maintained incrementally
 * (`mvcc/space-hash.ts`), so recent revisions need no reads. Older revisions are computed in small steps.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import { Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import { StoreError } from '../client/store-client.ts'
import { encodeMetadata } from '../machine/metadata.ts'
import { recordChecksum } from '../mvcc/record.ts'
import { scrambled } from '../mvcc/space-hash.ts'
import { checkRevision } from '../txn/read-range.ts'
import type { Responder } from './responder.ts'
import type { LocalReplica } from './replica.ts'

export interface KeySpaceHash {
  readonly hash: number
  /** Hashes are comparable only if their compact revisions are equal. */
  readonly compactRevision: number
  /** The store's revision. */
  readonly revision: number
  /** The revision that was hashed. */
  readonly hashRevision: number
}

export class HashOperations {
  readonly #replica: LocalReplica
  readonly #clock: Clock

  constructor(replica: LocalReplica, clock: Clock) {
    this.#replica = replica
    this.#clock = clock
  }

  /** Hashes all replicated state. Members at the same applied index return the same value. */
  hash(respond: Responder<{ readonly hash: number; readonly revision: number }>): void {
    this.#replica.read(true, respond, () => {
      const { state } = this.#replica.machine
      const { revision, hash } = state.mvcc
      return {
        revision,
        hash: crc32c(encodeMetadata(state, { withTables: true, withLineage: false }), hash.at(revision)),
      }
    })
  }

  /** Hashes the key space at `revision` (0 for current). Errors: `compacted`, `future-revision`. */
  hashKv(revision: number, respond: Responder<KeySpaceHash>): void {
    this.#replica.read<number>(
      true,
      (start) => {
        if (start instanceof Error) respond(start)
        else this.#continue(this.#hashAt(start), respond)
      },
      () => {
        checkRevision(this.#replica.machine.state.mvcc, revision)
        return revision || this.#replica.machine.state.mvcc.revision
      },
    )
  }

  #continue(work: Sliced<KeySpaceHash>, respond: Responder<KeySpaceHash>): void {
    const next = this.#replica.guard(() => work.next())
    if (next instanceof StoreError) respond(next)
    else if (next.done) respond(next.value)
    else this.#clock.setTimer(0, () => this.#continue(work, respond))
  }

  /** Subtracts the records after `hashRevision` from the oldest cached sum, which advances under writes. */
  *#hashAt(hashRevision: number): Sliced<KeySpaceHash> {
    const { machine } = this.#replica
    const { mvcc } = machine.state
    const slice = new Slice()
    let at = hashRevision
    let later = 0
    while (at < mvcc.hash.firstRecent) {
      at += 1
      for (const { record } of machine.changesAt(at).changes) {
        later = (later + scrambled(recordChecksum(record))) >>> 0
        if (!slice.isSpent(record.length)) continue
        yield
        if (this.#replica.isClosed) throw new StoreError('closed', 'the member is closing')
        if (mvcc !== machine.state.mvcc)
          throw new StoreError('unavailable', 'a snapshot was installed during hashing; try again')
        checkRevision(mvcc, hashRevision)
      }
    }
    const { hash, revision, compactRevision } = mvcc
    return { hash: (hash.at(at) - later) >>> 0, compactRevision, revision, hashRevision }
  }
}

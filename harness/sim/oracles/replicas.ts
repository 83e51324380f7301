/**
 * Checks that members that have applied the same entry hold the same state, whether they got there by the
 * log, by a snapshot or by a restart. The digest covers keys, leases, membership and alarms.
 */
import { crc32c } from '../../../lib/platform/encoding/crc32c.ts'
import type { KeyValue } from '../../../store/client/index.ts'
import type { StoreMember } from '../../../store/index.ts'
import { encodeMetadata } from '../../../store/machine/metadata.ts'
import { isTombstone, decodeKeyValue } from '../../../store/mvcc/record.ts'
import type { Violate } from '../../checkers/verdict.ts'

/** For a deletion, `kv` has only key and `modRevision`. */
type ChangeListener = (kv: KeyValue, isDeleted: boolean) => void

export class ReplicaOracle {
  readonly #violate: Violate
  /** By applied index, the digest of the first member that reached that index. */
  readonly #digests = new Map<number, { readonly name: string; readonly digest: number }>()
  readonly #listeners: ChangeListener[] = []
  #revision = 1

  constructor(violate: Violate) {
    this.#violate = violate
  }

  /** Calls `listener` for each change when the first member applies it, regardless of compaction. */
  onChange(listener: ChangeListener): void {
    this.#listeners.push(listener)
  }

  /** To be called when the member's applied index has changed. */
  observe(name: string, { machine, raft }: StoreMember['inspect']): void {
    const { state } = machine
    const { revision, hash } = state.mvcc
    const digest = crc32c(encodeMetadata(state, { withTables: true }), hash.at(revision))
    const known = this.#digests.get(state.index)
    if (!known) this.#digests.set(state.index, { name, digest })
    else if (known.digest !== digest)
      this.#violate(
        'members agree',
        `after entry ${state.index}, the state of ${name} differs from what ${known.name} had there`,
        { entries: [state.index] },
      )
    const { confState } = raft.standing
    if (
      state.confState &&
      state.confState !== confState &&
      JSON.stringify(state.confState) !== JSON.stringify(confState)
    )
      this.#violate(
        'members agree',
        `after entry ${state.index}, the Raft configuration of ${name} differs from its applied membership`,
        { entries: [state.index] },
      )
    while (this.#listeners.length > 0 && this.#revision < revision) {
      this.#revision += 1
      for (const { record } of machine.changesAt(this.#revision).changes)
        for (const listener of this.#listeners) listener(decodeKeyValue(record), isTombstone(record))
    }
  }
}

/** The store's real state, without Raft or a backend. */
import { defined } from '../../lib/platform/assert.ts'
import { complete } from '../../lib/platform/async/slices.ts'
import { toLogIndex, toTerm } from '../../raft/types.ts'
import type { KeyValue, TxnRequest } from '../client/store-client.ts'
import { type CommandOutcome, type EntryOutcome, StoreState } from '../machine/apply.ts'
import { type Command, encodeFrame } from '../machine/command.ts'
import { decodeTxn, encodeTxn } from '../txn/txn-codec.ts'
import { toKeyRange, toKeyText } from './key.ts'
import type { RevisionChanges } from './mvcc.ts'
import { recordIdOf, backendKeyOf, decodeKeyValue } from './record.ts'

/** Formats a key-value pair as one line. */
export function showKeyValue({ key, value, createRevision, modRevision, version, lease }: KeyValue): string {
  const line = `${toKeyText(key)}=${toKeyText(value)} create ${createRevision} mod ${modRevision} version ${version}`
  return lease === undefined ? line : `${line} lease ${lease}`
}

/** The real key space, backed by a map. Reading a removed record fails immediately. */
export class Real {
  readonly entries: EntryOutcome[] = []
  readonly records = new Map<string, Uint8Array>()
  readonly changes: RevisionChanges[] = []
  state: StoreState

  constructor() {
    this.state = this.#newState()
  }

  #newState(): StoreState {
    return new StoreState((recordId) =>
      defined(this.records.get(toKeyText(backendKeyOf(recordId))), `record ${recordId.main}/${recordId.sub}`),
    )
  }

  command(command: Command, clockMs = 0): CommandOutcome {
    const data = encodeFrame({ leaseClockMs: clockMs, commands: [command] })
    const index = toLogIndex(this.state.index + 1)
    const entry = { index, term: toTerm(1), kind: 'normal' as const, data }
    const applied = complete(
      this.state.apply({ entry }, true, ({ revision, changes }) => {
        changes.forEach(({ record }, sub) => {
          this.records.set(toKeyText(backendKeyOf({ main: revision, sub })), record)
        })
        this.changes.push({ revision, changes })
      }),
    )
    this.entries.push(applied)
    return defined(applied.outcomes[0], 'outcome')
  }

  txn(request: TxnRequest): CommandOutcome {
    const bytes = encodeTxn(request)
    decodeTxn(bytes)
    return this.command({ kind: 'txn', request: bytes })
  }

  range(key: Uint8Array, rangeEnd: Uint8Array | undefined, revision: number, limit = 0) {
    const range = toKeyRange(key, rangeEnd)
    const flags = { isKeysOnly: false, isCountOnly: false, skipsCount: false }
    const found = this.state.mvcc.range({ range, limit, revision, ...flags })
    return { ...found, lines: found.records.map((record) => showKeyValue(decodeKeyValue(record))) }
  }

  /** Removes garbage in the collector's order. */
  removeGarbage(countMax: number): void {
    const { garbage, compactRevision } = this.state.mvcc
    let left = countMax
    for (const kind of ['puts', 'tombstones'] as const) {
      for (; left > 0 && garbage.has(kind, compactRevision); left -= 1)
        this.records.delete(toKeyText(backendKeyOf(garbage.take(kind))))
    }
  }

  /** Rebuilds the index from the records, as at startup. */
  reload(): void {
    const { revision, compactRevision } = this.state.mvcc
    const { index } = this.state
    const fresh = this.#newState()
    for (const key of [...this.records.keys()].sort()) {
      const recordId = defined(recordIdOf(Uint8Array.from(key, (c) => c.charCodeAt(0))), 'place')
      fresh.mvcc.load(recordId, defined(this.records.get(key), 'record'))
    }
    fresh.mvcc.finishLoad({ revision, compactRevision })
    for (const lease of this.state.leases.list()) fresh.leases.restore(lease)
    fresh.index = index
    this.state = fresh
  }
}

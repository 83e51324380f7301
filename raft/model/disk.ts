/** A model of one member's WAL and state machine checkpoint: what the Raft core may assume about storage. */
import { assert } from '../../lib/platform/assert.ts'
import { type DiskWrite, initialState, type RestoredState } from '../raw-node.ts'
import type { SnapshotMeta } from '../state-machine.ts'
import { type ConfState, type Entry, type HardState, type LogPosition, toLogIndex } from '../types.ts'
import type { WalRecord } from '../wal/records.ts'

export class ModelDisk {
  /** Writes that are not synced yet, oldest first. */
  readonly pending: DiskWrite[] = []
  /** The durable state of the state machine. */
  checkpoint: SnapshotMeta
  #hardState: HardState
  #offset: LogPosition
  #entries: Entry[] = []
  #records: WalRecord[] = []

  constructor(confState: ConfState) {
    const { hardState, offset } = initialState(confState)
    this.#hardState = hardState
    this.#offset = offset
    this.checkpoint = { ...offset, confState }
  }

  /** Loses all but the oldest `kept` pending writes. Any prefix of them can survive a crash. */
  crash(kept: number): void {
    this.sync(kept)
    this.pending.length = 0
  }

  /** The state that a restart would read from this disk. */
  get restored(): RestoredState {
    const { index: appliedIndex, confState } = this.checkpoint
    return {
      hardState: this.#hardState,
      offset: this.#offset,
      entries: this.#entries,
      appliedIndex,
      confState,
    }
  }

  /** Makes the oldest `count` pending writes durable. */
  sync(count: number): void {
    for (const { hardState, prevTerm, entries } of this.pending.splice(0, count)) {
      if (hardState) {
        this.#hardState = hardState
        this.#records.push({ type: 'hard-state', hardState })
      }
      const [first] = entries
      if (!first) continue
      const kept = first.index - this.#offset.index - 1
      const before = kept === 0 ? this.#offset : this.#entries[kept - 1]
      assert(before?.term === prevTerm, () => `the write of entry ${first.index} does not continue the log`)
      this.#entries.splice(kept, this.#entries.length, ...entries)
      this.#records.push({
        type: 'entries',
        prev: { index: toLogIndex(first.index - 1), term: prevTerm },
        entries,
      })
    }
  }

  /** The records that have become durable since the last call. */
  takeRecords(): readonly WalRecord[] {
    return this.#records.length === 0 ? noRecords : this.#records.splice(0)
  }

  /** Reads about `bytesMax` of entries, but at least one, as `LogStorage.read` requires. */
  read(from: number, to: number, bytesMax: number): readonly Entry[] {
    const start = from - this.#offset.index - 1
    assert(start >= 0 && from <= to, () => `entries ${from} to ${to} are not in the WAL`)
    return this.#entries.slice(start, start + Math.min(to - from + 1, Math.max(1, bytesMax >> 7)))
  }

  release(index: number): void {
    const last = this.#entries.splice(0, Math.max(0, index - this.#offset.index)).at(-1)
    if (last) this.#offset = { index: last.index, term: last.term }
  }

  install(meta: SnapshotMeta): void {
    this.checkpoint = meta
    this.#offset = { index: meta.index, term: meta.term }
    this.#entries = []
  }
}

const noRecords: readonly WalRecord[] = []

/** What a WAL must contain: its state after the last durable write, and after each later one. */
import { defined } from '../../../../lib/platform/assert.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { DiskWrite, RestoredState } from '../../../../raft/raw-node.ts'
import {
  type Entry,
  type HardState,
  type LogPosition,
  toLogIndex,
  toMemberId,
  toTerm,
} from '../../../../raft/types.ts'

interface LogState {
  readonly sequence: number
  readonly hardState: HardState
  /** The last installed snapshot. */
  readonly base: LogPosition
  readonly entries: readonly Entry[]
}

const start: LogPosition = { index: toLogIndex(0), term: toTerm(0) }

export class LogModel {
  /** The durable position of the state machine. Entries up to it are committed. */
  applied = start
  /** The states that a restart may find, oldest first. The first is durable. */
  #states: readonly LogState[] = [
    {
      sequence: 0,
      hardState: { term: toTerm(1), vote: undefined, commitIndex: start.index },
      base: start,
      entries: [],
    },
  ]

  get latest(): LogState {
    return defined(this.#states.at(-1), 'a state')
  }

  get isDurable(): boolean {
    return this.#states.length === 1
  }

  /** The durable entries that no pending write replaces. */
  get stable(): readonly Entry[] {
    return this.latest.entries.filter((entry, at) =>
      this.#states.every(({ entries }) => entries[at] === entry),
    )
  }

  /** Draws a write with `count` entries. A new term may replace entries that are not applied. */
  write(random: Random, count: number): DiskWrite {
    const { sequence, hardState: before, base, entries: old } = this.latest
    const isNewTerm = random.int(5) === 0
    const term = toTerm(before.term + Number(isNewTerm))
    const vote = isNewTerm ? pick(random, [undefined, toMemberId('00000000000000aa')]) : before.vote
    const hardState = { term, vote, commitIndex: this.applied.index }
    const replaceable = isNewTerm && count > 0 ? base.index + old.length - this.applied.index : 0
    const kept = old.slice(0, old.length - random.int(replaceable + 1))
    const entries = Array.from({ length: count }, (_, at): Entry => {
      const data = new Uint8Array(pick(random, [0, 10, 10, 200, 200, 900, 900, 5000])).fill(
        1 + random.int(255),
      )
      return { index: toLogIndex(base.index + kept.length + 1 + at), term, kind: 'normal', data }
    })
    const hasHardState = isNewTerm || count === 0 || sequence === 0
    const next = {
      sequence: sequence + 1,
      hardState: hasHardState ? hardState : before,
      base,
      entries: [...kept, ...entries],
    }
    this.#states = [...this.#states, next]
    return {
      sequence: next.sequence,
      hardState: hasHardState ? hardState : undefined,
      prevTerm: (kept.at(-1) ?? base).term,
      entries,
    }
  }

  /** A write that changes nothing. */
  repeat(): DiskWrite {
    const next = { ...this.latest, sequence: this.latest.sequence + 1 }
    this.#states = [...this.#states, next]
    return { sequence: next.sequence, hardState: next.hardState, prevTerm: start.term, entries: [] }
  }

  durable(sequence: number): void {
    this.#states = this.#states.filter((state) => state.sequence >= sequence)
  }

  installed(base: LogPosition): void {
    this.applied = base
    this.#states = this.#states.map((state) => ({ ...state, base, entries: [] }))
  }

  /** Continues from the state that a restart found. Returns false if the model does not allow that state. */
  recover({ hardState, offset, entries }: RestoredState): boolean {
    const isFound = (state: LogState): boolean => {
      const skipped = offset.index - state.base.index
      const isBlank = state.sequence === 0 && hardState.term === 0
      return (
        (isBlank || describeHardState(hardState) === describeHardState(state.hardState)) &&
        (skipped === 0 ? state.base : state.entries[skipped - 1])?.term === offset.term &&
        areSameLogEntries(entries, state.entries.slice(skipped))
      )
    }
    const found = offset.index <= this.applied.index ? this.#states.findLast(isFound) : undefined
    if (found) this.#states = [found]
    return found !== undefined
  }
}

export function areSameLogEntries(a: readonly Entry[], b: readonly Entry[]): boolean {
  const isSame = ({ index, term, data }: Entry, at: number): boolean =>
    b[at]?.index === index && b[at].term === term && Buffer.compare(b[at].data, data) === 0
  return a.length === b.length && a.every(isSame)
}

export function describeLog({ hardState, entries }: Pick<RestoredState, 'hardState' | 'entries'>): string {
  return `${describeHardState(hardState)} and [${entries.map(({ index, term }) => `${index}/${term}`).join(' ')}]`
}

function describeHardState({ term, vote, commitIndex }: HardState): string {
  return `term ${term}, vote ${vote ?? 'none'}, commit index ${commitIndex}`
}

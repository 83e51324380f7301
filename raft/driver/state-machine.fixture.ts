/**
 * A state machine for Raft's tests: a list of strings on a fake disk that loses unsynced state in a crash. It
 * asserts Raft's guarantees: entries are applied once, consecutively, and never during a snapshot install.
 */
import { assert } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Sliced } from '../../lib/platform/async/slices.ts'
import { type Lineage, lineageFrom } from '../lineage.ts'
import type {
  AppliedEntry,
  PeerDirectory,
  SnapshotMeta,
  SnapshotReader,
  SnapshotWriter,
  StateMachine,
} from '../state-machine.ts'
import type { ConfState, LogIndex, Term } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'

interface State {
  readonly index: LogIndex
  readonly term: Term
  readonly confState: ConfState | undefined
  /** Every command applied so far, in order. */
  readonly commands: readonly string[]
}

const empty: State = { index: toLogIndex(0), term: toTerm(0), confState: undefined, commands: [] }

/** State that survives a restart. */
export class FakeDisk {
  durable: State = empty
}

export class FakeStateMachine implements StateMachine {
  readonly #clock: Clock
  readonly #disk: FakeDisk
  #state: State
  #isInstalling = false
  readonly appliedBeforeRestart = 0
  checkpoints = 0
  installs = 0
  onApply: (entries: readonly AppliedEntry[]) => void = () => {}

  constructor(clock: Clock, disk: FakeDisk) {
    this.#clock = clock
    this.#disk = disk
    this.#state = disk.durable
  }

  get commands(): readonly string[] {
    return this.#state.commands
  }

  applied(): { index: LogIndex; term: Term; confState: ConfState | undefined } {
    const { index, term, confState } = this.#state
    return { index, term, confState }
  }

  lineage(): Lineage {
    return lineageFrom(this.#state)
  }

  durableIndex(): LogIndex {
    return this.#disk.durable.index
  }

  *apply(entries: readonly AppliedEntry[]): Sliced {
    // Yield in a large batch, to test that the driver also keeps its contract between two slices.
    if (entries.length > 3) yield
    assert(!this.#isInstalling, 'entry applied during a snapshot install')
    let { index, term, confState } = this.#state
    const commands = [...this.#state.commands]
    for (const { entry, confState: next } of entries) {
      assert(entry.index === index + 1, () => `applied entry ${entry.index} after ${index}`)
      assert(entry.term >= term, () => `applied an entry of term ${entry.term} after one of term ${term}`)
      index = entry.index
      term = entry.term
      confState = next ?? confState
      if (entry.kind === 'normal') commands.push(new TextDecoder().decode(entry.data))
    }
    this.#state = { index, term, confState, commands }
    this.onApply(entries)
  }

  peers(): PeerDirectory | undefined {
    return undefined
  }

  checkpoint(done: (error: Error | undefined) => void): void {
    this.checkpoints += 1
    const state = this.#state
    this.#clock.setTimer(3, () => {
      if (state.index > this.#disk.durable.index) this.#disk.durable = state
      done(undefined)
    })
  }

  openSnapshot(): SnapshotReader {
    const { index, term, confState, commands } = this.#state
    const bytes = new TextEncoder().encode(JSON.stringify(commands))
    let at = 0
    const initial: ConfState = {
      voters: [],
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    }
    return {
      meta: { index, term, confState: confState ?? initial },
      read: (bytesMax) => {
        if (at >= bytes.length) return undefined
        const chunk = bytes.slice(at, at + bytesMax)
        at += chunk.length
        return chunk
      },
      close: () => {},
    }
  }

  beginInstall(meta: SnapshotMeta): SnapshotWriter {
    const chunks: Uint8Array[] = []
    return {
      write: (chunk) => {
        chunks.push(chunk.slice())
      },
      finish: (done) => {
        this.#isInstalling = true
        this.#clock.setTimer(5, () => {
          const text = chunks.map((chunk) => new TextDecoder().decode(chunk)).join('')
          const commands = parseTexts(text)
          this.#isInstalling = false
          if (!commands) {
            done(new Error('the snapshot is not a list of strings'))
            return
          }
          this.installs += 1
          const { index, term, confState } = meta
          this.#state = { index, term, confState, commands }
          this.#disk.durable = this.#state
          done(undefined)
        })
      },
      abort: () => {
        chunks.splice(0)
      },
    }
  }
}

function parseTexts(text: string): readonly string[] | undefined {
  const value: unknown = JSON.parse(text)
  if (!Array.isArray(value)) return undefined
  return value.map(String)
}

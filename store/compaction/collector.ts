/**
 * Removes compacted records from the index and the backend. Each member does this at its own pace, invisibly
 * to readers. One round covers one compact revision:
 *
 *   checkpoint ─▶ remove superseded puts ─▶ checkpoint ─▶ remove tombstones
 *
 * The two checkpoints make a crash safe, whichever subset of the removals survives:
 *
 * - The first covers the compaction's log entry, so replay never reads a removed record.
 * - The second covers the removal of the puts. If a tombstone were removed while the put before it survived,
 *   the deleted key would reappear.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { StoreState } from '../machine/apply.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import type { GarbageKind } from '../mvcc/garbage.ts'

/** `working`: more can be done now. `waiting`: blocked on the disk. `idle`: no garbage is left. */
export type CollectorState = 'working' | 'waiting' | 'idle'

/** Yields after each unit of work, which is one record or one block, and whenever it has to wait. */
type Work = Generator<Exclude<CollectorState, 'idle'>, void>

/** Bounds a step even if the clock does not advance, as in the simulation. */
const unitsPerStepMax = tunable('collector step units', 2_000, [1, 5])
const checkpointRetryMs = 5_000
/** Removal pauses above this backend backlog, well before puts are rejected (see `server/space.ts`). */
const pendingBytesMax = 8 * 1024 * 1024

export interface CollectorOptions {
  readonly machine: Pick<StoreMachine, 'state' | 'records' | 'backend' | 'durableIndex' | 'checkpoint'>
  /** Called with the revision of each record that is removed. */
  readonly onRemoved: (revision: number) => void
}

export class GarbageCollector {
  readonly #platform: Pick<Platform, 'clock' | 'log'>
  readonly #machine: CollectorOptions['machine']
  readonly #onRemoved: CollectorOptions['onRemoved']
  #state: StoreState
  #round: Work | undefined
  #collectedRevision = 0

  constructor(platform: Pick<Platform, 'clock' | 'log'>, { machine, onRemoved }: CollectorOptions) {
    this.#platform = platform
    this.#machine = machine
    this.#onRemoved = onRemoved
    this.#state = machine.state
  }

  /** All garbage of compactions up to this revision has been removed. */
  get collectedRevision(): number {
    return this.#collectedRevision
  }

  /**
   * Works for about `budgetMs`, processing at least one record or block.
   * @throws BackendError if a block is missing or corrupt; the member must halt
   */
  step(budgetMs: number): CollectorState {
    const { clock } = this.#platform
    const endMs = clock.monotonicMs() + budgetMs
    if (this.#state !== this.#machine.state) this.#startOver()
    for (let units = 0; units < unitsPerStepMax(); units += 1) {
      if (this.#collectedRevision === this.#state.mvcc.compactRevision) return 'idle'
      this.#round ??= this.#collect()
      const { done, value } = this.#round.next()
      if (done) this.#round = undefined
      else if (value === 'waiting' || clock.monotonicMs() >= endMs) return value
    }
    return 'working'
  }

  /** Restarts collection after a snapshot install, which may include the sender's garbage. */
  #startOver(): void {
    sometimes('store: an install interrupts the collector', this.#round !== undefined)
    this.#state = this.#machine.state
    this.#round = undefined
    this.#collectedRevision = 0
  }

  *#collect(): Work {
    const { mvcc, compactIndex } = this.#state
    const revision = mvcc.compactRevision
    if (mvcc.garbage.has('puts', revision)) {
      if (this.#machine.durableIndex() < compactIndex) yield* this.#checkpoint()
      yield* this.#remove('puts', revision)
    }
    if (mvcc.garbage.has('tombstones', revision)) {
      yield* this.#checkpoint()
      yield* this.#remove('tombstones', revision)
    }
    this.#collectedRevision = revision
  }

  /** Drops all records in memory first, so that each affected block is written only once. */
  *#remove(kind: GarbageKind, revision: number): Work {
    const { records, backend } = this.#machine
    const { garbage } = this.#state.mvcc
    while (garbage.has(kind, revision)) {
      const recordId = garbage.take(kind)
      records.drop(recordId)
      this.#onRemoved(recordId.main)
      yield 'working'
    }
    for (const batch of records.sweep()) {
      backend.write(batch)
      yield 'working'
      while (backend.status().pendingBytes > pendingBytesMax) yield 'waiting'
    }
  }

  /** Waits for a checkpoint started after this call to succeed. A full disk can delay that indefinitely. */
  *#checkpoint(): Work {
    const { clock, log } = this.#platform
    for (;;) {
      const outcomes: (Error | undefined)[] = []
      this.#machine.checkpoint((error) => outcomes.push(error))
      while (outcomes.length === 0) yield 'waiting'
      const [error] = outcomes
      if (error === undefined) return
      sometimes('store: the collector waits for a full disk')
      log.warn('checkpoint failed; postponing removal of compacted records', { error: error.message })
      const retryAtMs = clock.monotonicMs() + checkpointRetryMs
      while (clock.monotonicMs() < retryAtMs) yield 'waiting'
    }
  }
}

/**
 * Removes from index and backend what compaction has made unreachable. Each member does so at its own pace,
 * and no reader can tell how far it is. One round covers one compact revision:
 *
 *   checkpoint ─▶ remove superseded puts ─▶ checkpoint ─▶ remove tombstones
 *
 * The two checkpoints make a crash harmless, whatever subset of the removals the backend keeps:
 *
 *  - The first covers the compaction's own log entry, so a replay never reads a record that is gone.
 *  - The second covers the removal of all that the tombstones hide. If a tombstone were gone and the put
 *    before it were still there, the key would come back.
 */
import type { Platform } from '../../platform/platform.ts'
import type { StoreState } from '../machine/apply.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import type { GarbageKind } from '../mvcc/garbage.ts'

/** `working`: there is more to do now. `waiting`: for the disk. `idle`: no garbage is left. */
export type CollectorState = 'working' | 'waiting' | 'idle'

/** Yields after each unit of work, which is one record or one block, and whenever it has to wait. */
type Work = Generator<Exclude<CollectorState, 'idle'>, void>

/** Ends a step also where the clock stands still, as in the simulation. */
const unitsPerStepMax = 2_000
const checkpointRetryMs = 5_000
/** Removal waits while the backend is so far behind. Puts are refused only far beyond (`server/space.ts`). */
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
   * Works for about `budgetMs`, and on one record or block at least.
   * @throws BackendError when a block is missing or damaged: the member must halt
   */
  step(budgetMs: number): CollectorState {
    const { clock } = this.#platform
    const endMs = clock.monotonicMs() + budgetMs
    if (this.#state !== this.#machine.state) this.#startOver()
    for (let units = 0; units < unitsPerStepMax; units += 1) {
      if (this.#collectedRevision === this.#state.mvcc.compactRevision) return 'idle'
      this.#round ??= this.#collect()
      const { done, value } = this.#round.next()
      if (done) this.#round = undefined
      else if (value === 'waiting' || clock.monotonicMs() >= endMs) return value
    }
    return 'working'
  }

  /** A snapshot has replaced the state, and may have brought its sender's garbage. */
  #startOver(): void {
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

  /** Drops all records in memory first, so that each block is written once, however many it loses. */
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

  /**
   * Ends when a checkpoint that began after this call has succeeded. A full disk may delay that for any time.
   */
  *#checkpoint(): Work {
    const { clock, log } = this.#platform
    for (;;) {
      const outcomes: (Error | undefined)[] = []
      this.#machine.checkpoint((error) => outcomes.push(error))
      while (outcomes.length === 0) yield 'waiting'
      const [error] = outcomes
      if (error === undefined) return
      log.warn('a checkpoint failed; what compaction freed stays for now', { error: error.message })
      const retryAtMs = clock.monotonicMs() + checkpointRetryMs
      while (clock.monotonicMs() < retryAtMs) yield 'waiting'
    }
  }
}

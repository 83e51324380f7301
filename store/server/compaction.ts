/** The compact and defragment operations, and the timer that runs the garbage collector. */
import { asError } from '../../lib/platform/assert.ts'
import type { Timer } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { StoreError } from '../client/store-client.ts'
import { type AutoCompaction, AutoCompactor } from '../compaction/auto-compaction.ts'
import { type CollectorState, GarbageCollector } from '../compaction/collector.ts'
import { type Defragmented, Defragmenter } from '../compaction/defragmenter.ts'
import { type Responder, mapResponse } from './responder.ts'
import type { LocalReplica } from './replica.ts'

export interface CompactRequest {
  readonly revision: number
  /** Delay the response until this member has removed the compacted records. */
  readonly isPhysical: boolean
}

export interface Compacted {
  /** The store's revision. */
  readonly revision: number
}

interface Waiting {
  readonly compactRevision: number
  readonly expiresAtMs: number
  readonly done: Responder<true>
}

/** Maximum number of waiting physical compactions. */
const waitingMax = 1_000
/** Garbage collection uses 20% of the event loop, or 80% while a client is waiting for it. */
const stepMs = 4
const pauseMs = 16
const urgentPauseMs = 1

type CompactionPlatform = Pick<Platform, 'clock' | 'log' | 'fatal'>

export class CompactionOperations {
  readonly #platform: CompactionPlatform
  readonly #replica: LocalReplica
  readonly #collector: GarbageCollector
  readonly #defragmenter: Defragmenter
  readonly #autoCompactor: AutoCompactor | undefined
  #waiting: Waiting[] = []
  #timer: Timer | undefined
  #compactRevision = 0

  constructor(
    platform: CompactionPlatform,
    replica: LocalReplica,
    autoCompaction: AutoCompaction | undefined,
  ) {
    const { clock, log } = platform
    const { machine } = replica
    this.#platform = platform
    this.#replica = replica
    this.#defragmenter = new Defragmenter({
      clock,
      log,
      machine,
      // Only a requested defragmentation counts as bulk work. Counting compactions would slow down failover
      // every few minutes.
      onRequestedStep: (bytes) => replica.raft.bulkWork.add(bytes),
    })
    this.#collector = new GarbageCollector(platform, {
      machine,
      onRemoved: (revision) => this.#defragmenter.noteRemoved(revision),
    })
    this.#autoCompactor = autoCompaction && new AutoCompactor(autoCompaction, clock.monotonicMs())
  }

  /** Makes the history before a revision unreadable. Errors: `compacted`, `future-revision`. */
  compact({ revision, isPhysical }: CompactRequest, respond: Responder<Compacted>): void {
    if (!this.#replica.mayServe(respond)) return
    this.#replica.propose({ kind: 'compact', revision }, (result) => {
      if (result instanceof Error || !isPhysical) respond(result)
      else
        this.#awaitRemoval(
          revision,
          mapResponse(respond, () => result),
        )
    })
  }

  /** Reclaims all unused disk space on this member, which may take minutes. */
  defragment(respond: Responder<Defragmented>): void {
    this.#defragmenter.defragment(respond)
  }

  /** Call after applying entries. Starts to remove the records of a new compaction. */
  applied(): void {
    const { compactRevision } = this.#replica.machine.state.mvcc
    if (compactRevision !== this.#compactRevision) this.#collectAfter(pauseMs)
    this.#compactRevision = compactRevision
  }

  /** Call periodically. */
  tick(nowMs: number): void {
    const { machine, isLeader } = this.#replica
    const { mvcc } = machine.state
    const revision = this.#autoCompactor?.tick({ atMs: nowMs, revision: mvcc.revision, isLeader })
    if (revision !== undefined && revision > mvcc.compactRevision) {
      this.#platform.log.info('starting auto-compaction', { revision })
      this.compact({ revision, isPhysical: false }, (result) => {
        if (result instanceof Error)
          this.#platform.log.warn('automatic compaction failed', { revision, error: result.message })
      })
    }
    for (const { done } of this.#takeWaiting((each) => each.expiresAtMs <= nowMs))
      done(
        new StoreError(
          'timeout',
          'timed out waiting for compacted records to be removed; removal continues in the background',
        ),
      )
    if (this.#timer === undefined) this.#collect()
  }

  close(): void {
    this.#timer?.cancel()
    for (const { done } of this.#takeWaiting(() => true))
      done(new StoreError('closed', 'the member is closing'))
  }

  #awaitRemoval(compactRevision: number, done: Responder<true>): void {
    if (this.#waiting.length >= waitingMax) {
      done(new StoreError('too-many-requests', `${waitingMax} physical compactions are already waiting`))
      return
    }
    const expiresAtMs = this.#platform.clock.monotonicMs() + this.#replica.limits.requestTimeoutMs
    this.#waiting.push({ compactRevision, expiresAtMs, done })
    this.#collectAfter(0)
  }

  #collectAfter(delayMs: number): void {
    if (this.#replica.isClosed) return
    this.#timer ??= this.#platform.clock.setTimer(delayMs, () => {
      this.#timer = undefined
      this.#collect()
    })
  }

  #collect(): void {
    if (this.#replica.machine.isApplying) return this.#collectAfter(pauseMs)
    const before = this.#collector.collectedRevision
    let state: CollectorState
    try {
      state = this.#collector.step(stepMs)
    } catch (error) {
      this.#platform.fatal(asError(error))
      return
    }
    const { collectedRevision } = this.#collector
    if (state === 'idle' || collectedRevision > before) this.#defragmenter.tidy()
    for (const { done } of this.#takeWaiting((each) => each.compactRevision <= collectedRevision)) done(true)
    if (state !== 'idle')
      this.#collectAfter(state === 'working' && this.#waiting.length > 0 ? urgentPauseMs : pauseMs)
  }

  #takeWaiting(shouldEnd: (each: Waiting) => boolean): readonly Waiting[] {
    const over = this.#waiting.filter(shouldEnd)
    this.#waiting = this.#waiting.filter((each) => !shouldEnd(each))
    return over
  }
}

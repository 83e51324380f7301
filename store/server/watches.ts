/**
 * Runs a member's watch hub: catches up watchers that are behind, tells idle ones their progress, and ends
 * all watches on a member that cannot serve them, so that their clients go to another.
 */
import type { Clock, Timer } from '../../platform/clock.ts'
import { StoreError } from '../client/store-client.ts'
import type { RevisionChanges } from '../mvcc/mvcc.ts'
import { WatchHub, type WatchSource } from '../watch/watch-hub.ts'
import type { Answer } from './answer.ts'
import type { Replica } from './replica.ts'

/** Watchers that are behind get so much of one turn of the event loop. */
const pumpTurnMs = 5
/** How soon to look again when their connections are all full. */
const pumpRetryMs = 10

export interface WatchesOptions {
  readonly clock: Clock
  /** How often idle watchers that asked for progress hear of it. */
  readonly progressEveryMs: number
  /** Watches end after so long without a leader. */
  readonly leaderlessMs: number
}

export class Watches {
  readonly hub: WatchHub
  readonly #replica: Replica
  readonly #options: WatchesOptions
  #pumpTimer: Timer | undefined
  #compactRevision = 0
  #progressToldMs: number
  #leaderSeenMs: number

  constructor(replica: Replica, options: WatchesOptions) {
    this.#replica = replica
    this.#options = options
    this.#progressToldMs = options.clock.monotonicMs()
    this.#leaderSeenMs = this.#progressToldMs
    this.hub = new WatchHub({ source: () => sourceOf(replica), onBehind: () => this.#pumpAfter(0) })
  }

  /** The revision at which a watch "from now on" starts, confirmed by a quorum. */
  startRevision(answer: Answer<number>): void {
    const replica = this.#replica
    if (replica.mayServe(answer)) replica.read(false, answer, () => replica.machine.state.mvcc.revision + 1)
  }

  /** Entries were applied, and made these changes. */
  applied(changes: readonly RevisionChanges[]): void {
    this.hub.publish(changes)
    const { compactRevision } = this.#replica.machine.state.mvcc
    if (compactRevision === this.#compactRevision) return
    this.#compactRevision = compactRevision
    // Idle watchers hear how far they have come before a reconnect could find that compacted (etcd 20262).
    this.hub.tellProgress()
  }

  /**
   * Call a few times a second. Time in which this process `hasStalled` does not count as time without a
   * leader.
   */
  tick(nowMs: number, hasStalled: boolean): void {
    const { progressEveryMs, leaderlessMs } = this.#options
    if (hasStalled || this.#replica.hasLeader) this.#leaderSeenMs = nowMs
    else if (nowMs - this.#leaderSeenMs >= leaderlessMs) {
      this.hub.endAll(new StoreError('no-leader', 'this member has lost its leader'))
    }
    if (this.#replica.isCorrupt) this.hub.endAll(new StoreError('closed', 'this member does not serve now'))
    if (nowMs - this.#progressToldMs >= progressEveryMs) {
      this.#progressToldMs = nowMs
      this.hub.tellProgress()
    }
  }

  close(): void {
    this.#pumpTimer?.cancel()
    this.hub.endAll(new StoreError('closed', 'the member is closing'))
  }

  #pumpAfter(delayMs: number): void {
    if (!this.#replica.isClosed) this.#pumpTimer ??= this.#options.clock.setTimer(delayMs, () => this.#pump())
  }

  #pump(): void {
    const { clock } = this.#options
    this.#pumpTimer = undefined
    const endMs = clock.monotonicMs() + pumpTurnMs
    const result = this.#replica.guard(() => this.hub.pump(() => clock.monotonicMs() >= endMs))
    if (result instanceof StoreError) this.hub.endAll(result)
    if (this.hub.behindCount > 0) this.#pumpAfter(this.hub.canPump ? 0 : pumpRetryMs)
  }
}

function sourceOf({ machine }: Replica): WatchSource {
  const { mvcc } = machine.state
  return {
    revision: mvcc.revision,
    compactRevision: mvcc.compactRevision,
    changesAt: (revision) => machine.changesAt(revision),
    recordAt: (recordId) => mvcc.readAt(recordId),
  }
}

/**
 * Drives a member's watch hub. It catches up lagging watchers and sends progress to idle ones. If the member
 * cannot serve watches, it ends them so that clients move to another member.
 */
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { StoreError } from '../client/store-client.ts'
import type { RevisionChanges } from '../mvcc/mvcc.ts'
import { WatchHub, type WatchSource } from '../watch/watch-hub.ts'
import type { Responder } from './responder.ts'
import type { LocalReplica } from './replica.ts'

/** Time budget per event-loop turn for catching up watchers. */
const pumpTurnMs = 5
/** Retry delay when all lagging watchers' connections are full. */
const pumpRetryMs = 10

export interface WatchesOptions {
  readonly clock: Clock
  /** Interval between progress notifications to idle watchers. */
  readonly progressEveryMs: number
  /** Watches end after this long without a leader. */
  readonly leaderlessMs: number
}

export class Watches {
  readonly hub: WatchHub
  readonly #replica: LocalReplica
  readonly #options: WatchesOptions
  #pumpTimer: Timer | undefined
  #compactRevision = 0
  #progressTimer: Timer
  #leaderlessSinceMs: number | undefined

  constructor(replica: LocalReplica, options: WatchesOptions) {
    this.#replica = replica
    this.#options = options
    this.#progressTimer = this.#scheduleProgress()
    this.hub = new WatchHub({ source: () => sourceOf(replica), onBehind: () => this.#pumpAfter(0) })
  }

  /** Returns the quorum-confirmed start revision for a watch that specifies none. */
  startRevision(respond: Responder<number>): void {
    const replica = this.#replica
    if (replica.mayServe(respond)) replica.read(false, respond, () => replica.machine.state.mvcc.revision + 1)
  }

  /** Publishes newly applied changes. */
  applied(changes: readonly RevisionChanges[]): void {
    this.hub.publish(changes)
    const { compactRevision } = this.#replica.machine.state.mvcc
    if (compactRevision === this.#compactRevision) return
    this.#compactRevision = compactRevision
    // Advance idle watchers, so that they do not reconnect at a compacted revision (etcd 20262).
    this.hub.sendProgress()
  }

  /** Call periodically. A process pause (`hasStalled`) does not count as time without a leader. */
  tick(nowMs: number, hasStalled: boolean): void {
    const { leaderlessMs } = this.#options
    if (this.#replica.hasLeader) {
      this.#leaderlessSinceMs = undefined
    } else if (hasStalled || this.#leaderlessSinceMs === undefined) {
      this.#leaderlessSinceMs = nowMs
    } else if (nowMs - this.#leaderlessSinceMs >= stretchMs(leaderlessMs, this.#replica.raft.slowdown)) {
      this.hub.endAll(new StoreError('no-leader', 'this member has lost its leader'))
    }
    if (this.#replica.isCorrupt || (this.#replica.isOvertaken && !hasStalled))
      this.hub.endAll(new StoreError('closed', 'this member is not serving'))
  }

  close(): void {
    this.#pumpTimer?.cancel()
    this.#progressTimer.cancel()
    this.hub.endAll(new StoreError('closed', 'the member is closing'))
  }

  /** The interval may be shorter than that of `tick`. */
  #scheduleProgress(): Timer {
    return this.#options.clock.setTimer(this.#options.progressEveryMs, () => {
      this.#progressTimer = this.#scheduleProgress()
      this.hub.sendProgress()
    })
  }

  #pumpAfter(delayMs: number): void {
    if (!this.#replica.isClosed)
      this.#pumpTimer ??= this.#options.clock.setTimer(delayMs, () =>
        this.#replica.machine.whenConsistent(() => this.#pump()),
      )
  }

  #pump(): void {
    const { clock } = this.#options
    this.#pumpTimer = undefined
    if (!this.#replica.mayServe((error) => this.hub.endAll(error))) return
    const endMs = clock.monotonicMs() + pumpTurnMs
    const result = this.#replica.guardRead(() => this.hub.pump(() => clock.monotonicMs() >= endMs))
    if (result instanceof StoreError) this.hub.endAll(result)
    if (this.hub.behindCount > 0) this.#pumpAfter(this.hub.canPump ? 0 : pumpRetryMs)
  }
}

function sourceOf({ machine }: LocalReplica): WatchSource {
  const { mvcc } = machine.state
  return {
    revision: mvcc.revision,
    compactRevision: mvcc.compactRevision,
    changesAt: (revision) => machine.changesAt(revision),
    recordAt: (recordId) => mvcc.readAt(recordId),
  }
}

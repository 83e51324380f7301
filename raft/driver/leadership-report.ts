/** Reports every change of role, term or leader in logs, metrics and status. */
import type { Platform } from '../../lib/platform/platform.ts'
import type { LeadershipChange, TimedChange } from '../raft-node.ts'
import type { RaftMetrics } from './metrics.ts'

const historyMax = 16

export class LeadershipReport {
  readonly #platform: Pick<Platform, 'clock' | 'log'>
  readonly #metrics: RaftMetrics
  #history: readonly TimedChange[] = []

  constructor(platform: Pick<Platform, 'clock' | 'log'>, metrics: RaftMetrics) {
    this.#platform = platform
    this.#metrics = metrics
  }

  /** The most recent changes, oldest first. */
  get history(): readonly TimedChange[] {
    return this.#history
  }

  add(change: LeadershipChange, leader: string | undefined): void {
    const { term, leaderId, role, reason } = change
    const { clock, log } = this.#platform
    // Without a quorum, a member campaigns indefinitely and would flood the log.
    const isStillLeaderless = leaderId === undefined && this.#history.at(-1)?.leaderId === undefined
    log[isStillLeaderless ? 'debug' : 'info']('raft leadership changed', { leader, ...change })
    this.#history = [...this.#history, { ...change, wallMs: clock.wallMs() }].slice(-historyMax)
    this.#metrics.leadershipChanges.add(1, { role, reason })
    this.#metrics.term.set(term)
    this.#metrics.isLeader.set(role === 'leader' ? 1 : 0)
    this.#metrics.hasLeader.set(leaderId === undefined ? 0 : 1)
  }
}

/**
 * Measures each leader change as `skedia kill leader` does.
 *
 *     old leader seen │ fault ✗ │ leader missed │ new term seen │ writes settled and read back → Failover
 *
 * If the supervisor has just injected a fault, the failover starts at that fault. Otherwise it starts at the
 * last acknowledgement before the longest gap. Times are monotonic.
 */
import type { ObservedFailover } from '../dashboard/index.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import {
  failoverStatsOf,
  gapInWrites,
  slowMs,
  type WriteRecord,
} from '../../lib/faults/progress/write-record.ts'
import type { WriteTraffic } from './write-traffic.ts'

interface Leadership {
  readonly leader: string
  readonly term: number
}

interface Change {
  readonly from: string
  readonly term: number
  /** The last time at which the old leader served. */
  readonly servedMs: number
  readonly faultMs: number | undefined
  readonly lostBefore: number
}

export class FailoverMeter {
  readonly #clock: Clock
  readonly #traffic: WriteTraffic
  #known: (Leadership & { readonly firstSeenMs: number; readonly lastSeenMs: number }) | undefined
  #change: Change | undefined
  #last: ObservedFailover | null = null

  constructor(clock: Clock, traffic: WriteTraffic) {
    this.#clock = clock
    this.#traffic = traffic
  }

  /** Processes one sample of the cluster's state. @returns the last completed failover */
  see(look: {
    readonly leadership: Leadership | undefined
    readonly startMs: number
    readonly lastFaultMs: number | undefined
    readonly isTrafficOn: boolean
  }): ObservedFailover | null {
    const { leadership, startMs, lastFaultMs = -Infinity } = look
    const known = this.#known
    if (known !== undefined && leadership?.term !== known.term) {
      const { leader: from, term, lastSeenMs } = known
      const servedMs = servedUntil(this.#traffic.records(), lastSeenMs)
      const faultMs = lastFaultMs >= servedMs - slowMs ? lastFaultMs : undefined
      this.#change ??= { from, term, servedMs, faultMs, lostBefore: this.#traffic.lost }
    }
    // Nothing is measured without writes, or if the old leader was only slow.
    if (!look.isTrafficOn || leadership?.term === this.#change?.term) this.#change = undefined
    const firstSeenMs =
      known && known.term === leadership?.term ? known.firstSeenMs : this.#clock.monotonicMs()
    this.#known = leadership && { ...leadership, firstSeenMs, lastSeenMs: startMs }
    if (this.#change && leadership) this.#measure(this.#change, leadership.leader, firstSeenMs)
    return this.#last
  }

  #measure(change: Change, to: string, electedMs: number): void {
    const all = this.#traffic.records()
    const proof = all.findIndex(
      ({ sentMs, ackedMs = Infinity }) => sentMs >= electedMs && ackedMs < this.#traffic.auditedMs,
    )
    const sinceMs = change.faultMs ?? change.servedMs
    const records = all.slice(0, proof + 1).filter(({ sentMs }) => sentMs >= sinceMs - slowMs)
    if (proof < 0 || records.some(({ ackedMs, error }) => ackedMs === undefined && error === undefined))
      return
    const faultMs = change.faultMs ?? gapInWrites(records, sinceMs).fromMs
    const { failoverMs = 0, delayed } = failoverStatsOf(records, faultMs)
    this.#change = undefined
    this.#last = {
      atMs: Math.round(this.#clock.wallMs() - (this.#clock.monotonicMs() - faultMs)),
      from: change.from,
      to,
      durationMs: Math.round(failoverMs),
      delayed,
      lost: this.#traffic.lost - change.lostBefore,
    }
  }
}

/** A partitioned leader keeps its role for a while, but acknowledges nothing. */
function servedUntil(records: readonly WriteRecord[], lastSeenMs: number): number {
  const lastServed = records.findLastIndex(({ ackedMs = Infinity }) => ackedMs <= lastSeenMs)
  return Math.min(lastSeenMs, records[lastServed + 1]?.sentMs ?? Infinity)
}

/**
 * Chooses the duration that "Last failover" shows. One fault can have several durations: the one that a
 * command measured, the pause of the test traffic, and those of the recorded elections of the store and of
 * each Lease. The command's is preferred, because the user has just read it. Otherwise the duration runs
 * until the end of the last election.
 */
import { describePhases, type TracedFailover, takeoverMsOf } from '../../lib/trace/failovers.ts'
import type { TimeSpan } from '../../lib/trace/trace.ts'
import { describeDuration } from '../../lib/trace/wording.ts'
import { failoverCost } from './phrases.ts'
import type { DashboardFrame } from './protocol.ts'

export interface Headline extends TimeSpan {
  /** The fault, or the old and the new leader. */
  readonly subject: string
  readonly figure: string
  /** The event at which the duration ends. */
  readonly until: string
  readonly cost: string
  readonly hasLostWrites: boolean
}

export function lastFailover(frame: DashboardFrame): Headline | undefined {
  const { lastTakeover, lastMeasured } = frame.elections ?? {}
  const observed = withTakeover(ofStore(frame), lastTakeover)
  if (lastMeasured === undefined) return observed
  const { atMs, fault, failoverMs, delayed, lost = 0 } = lastMeasured
  if (observed && observed.startMs > atMs + failoverMs) return observed
  return {
    startMs: atMs,
    endMs: atMs + failoverMs,
    subject: fault,
    figure: `${failoverMs} ms`,
    until: 'all work had resumed, as the command measured',
    cost: delayed === undefined ? 'no writes were measured' : failoverCost({ delayed, lost }),
    hasLostWrites: lost > 0,
  }
}

function ofStore({ failover, elections }: DashboardFrame): Headline | undefined {
  const last = elections?.last
  if (last && (failover === null || failover.atMs + failover.durationMs < last.startMs))
    return ofElection(last, 'the election')
  if (failover === null) return undefined
  const { atMs, durationMs, from, to, lost } = failover
  return {
    startMs: atMs,
    endMs: atMs + durationMs,
    subject: `${from} → ${to}`,
    figure: describeDuration(durationMs),
    until: "a client's writes resumed",
    cost: failoverCost(failover),
    hasLostWrites: lost > 0,
  }
}

/** Extends the store's failover to a Lease's takeover, which ends later when a whole machine is lost. */
function withTakeover(
  store: Headline | undefined,
  takeover: TracedFailover | undefined,
): Headline | undefined {
  if (takeover === undefined) return store
  const own = ofElection(takeover, `${takeover.to} held the Lease ${takeover.subject}`)
  if (store === undefined || own.startMs > store.endMs) return own
  if (own.endMs <= store.endMs) return store
  const startMs = Math.min(store.startMs, own.startMs)
  return {
    ...store,
    ...{ startMs, endMs: own.endMs, figure: describeDuration(own.endMs - startMs), until: own.until },
    cost: `the store took ${store.figure}; ${store.cost}`,
  }
}

function ofElection(failover: TracedFailover, until: string): Headline {
  const { startMs, from, to } = failover
  const takeoverMs = takeoverMsOf(failover)
  return {
    startMs,
    endMs: startMs + takeoverMs,
    subject: `${from} → ${to}`,
    figure: describeDuration(takeoverMs),
    until,
    cost: describePhases(failover),
    hasLostWrites: false,
  }
}

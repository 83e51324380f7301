/** Adds to the recorded elections what a viewer has seen since it connected. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { TraceEvent } from '../../lib/trace/events.ts'
import type { Trace } from '../../lib/trace/trace.ts'
import { shortNameOf } from './phrases.ts'
import type { DashboardFrame } from './protocol.ts'

/**
 * Turns the test writes into operations of the trace. If a member records no events, as an etcd member does
 * not, its polled states become events.
 */
export function liveTrace(recorded: Trace, frames: readonly DashboardFrame[]): Trace {
  const recording = new Set(
    recorded.events.filter(({ type }) => type === 'raft').map(({ process }) => process),
  )
  const samples = frames.flatMap(({ atMs, members }, at) =>
    members
      .map(({ name, role, term, log }, index): TraceEvent | undefined => {
        const before = frames[at - 1]?.members[index]
        if (recording.has(name) || (before?.role === role && before.term === term)) return undefined
        return {
          type: 'sample',
          atMs,
          process: shortNameOf(name, index),
          role,
          term: term ?? undefined,
          commitIndex: log?.commitIndex,
        }
      })
      .filter(isDefined),
  )
  return {
    ...recorded,
    events:
      samples.length === 0
        ? recorded.events
        : [...recorded.events, ...samples].sort((a, b) => a.atMs - b.atMs),
    calls: frames.flatMap(({ traffic }) =>
      traffic.writes.map(({ atMs, latencyMs, ok }) => ({
        client: '',
        callMs: atMs,
        returnMs: atMs + latencyMs,
        outcome: ok ? 'ok' : 'unknown',
        isWrite: true,
        text: '',
      })),
    ),
  }
}

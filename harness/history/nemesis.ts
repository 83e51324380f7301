/** Turns the events of Jepsen's nemesis, the process that injects faults, into spans for a report. */
import type { FaultSpan } from '../../lib/trace/trace.ts'
import { isAbsent, shortText } from './model-operation.ts'

export interface NemesisEvent {
  readonly f: string
  readonly value: unknown
  readonly atMs: number
}

/** By Jepsen's conventions, the action with the second word in its name ends the action with the first. */
const endings = [
  ['start', 'stop'],
  ['pause', 'resume'],
  ['kill', 'start'],
  ['kill', 'restart'],
  ['crash', 'restart'],
] as const

/** An action that no later one ends is shown only for as long as the action itself took. */
export function spansOfNemesis(events: readonly NemesisEvent[]): FaultSpan[] {
  const spans = new Map<NemesisEvent, FaultSpan>()
  const endedBy = new Map<string, NemesisEvent>()
  for (let at = 0, first = events[0]; first; first = events[at]) {
    // An action's invocation and its completion look alike.
    const completion = events[at + 1]?.f === first.f ? events[at + 1] : undefined
    at += completion ? 2 : 1
    const { f, atMs: startMs } = first
    const value = completion?.value ?? first.value
    const endMs = completion?.atMs ?? startMs
    const cause = endedBy.get(f)
    const span = cause && spans.get(cause)
    if (cause && span) {
      spans.set(cause, { ...span, detail: `${span.detail}, until ${f}`, endMs })
      for (const [name, each] of endedBy) if (each === cause) endedBy.delete(name)
      continue
    }
    const detail = isAbsent(value) ? f : `${f} ${shortText(value)}`
    spans.set(first, { label: f, detail, targets: [], startMs, endMs })
    for (const [word, ending] of endings) if (f.includes(word)) endedBy.set(f.replace(word, ending), first)
  }
  return [...spans.values()]
}

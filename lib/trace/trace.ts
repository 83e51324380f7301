/** Everything that the player shows of one real or simulated run, as plain JSON on one clock. */
import type { TraceEvent } from './events.ts'
import type { StepChart } from './step-chart.ts'

export interface Trace extends EventRecord {
  /** Processes that are in no group but have events get a lane too. */
  readonly groups: readonly ProcessGroup[]
  /** The faults other than those that a supervisor has recorded as events. */
  readonly faults: readonly FaultSpan[]
  /** The id of an operation is its index. */
  readonly calls: readonly TracedCall[]
  readonly findings: readonly TraceFinding[]
  readonly linearization?: Linearization | undefined
}

export interface EventRecord {
  /** In order of time. */
  readonly events: readonly TraceEvent[]
  /** Within this span, `events` has every turn of every member. Outside it, only those of elections. */
  readonly complete?: TimeSpan | undefined
}

export interface TimeSpan {
  readonly startMs: number
  readonly endMs: number
}

export interface ProcessGroup {
  /** The name of a machine, or empty. */
  readonly name: string
  readonly processes: readonly string[]
}

export interface FaultSpan {
  readonly label: string
  readonly detail?: string
  /** Such as `kill`. A chart with many faults has a row for each kind. */
  readonly kind?: string
  /** The nodes that the fault leaves without power. */
  readonly unpoweredNodes?: readonly string[]
  readonly targets: readonly string[]
  readonly startMs: number
  /** Absent while it is active. */
  readonly endMs?: number | undefined
}

/** An operation of a client. */
export interface TracedCall {
  /** Empty if the operation belongs only in the latency plot. */
  readonly client: string
  readonly callMs: number
  /** Absent if it never returned. */
  readonly returnMs?: number | undefined
  readonly outcome: 'ok' | 'failed' | 'unknown'
  readonly isWrite?: boolean | undefined
  /** The request and its response. */
  readonly text: string
  /** What the history's own file calls it, such as `index 36`. The default is `#` and its id. */
  readonly name?: string | undefined
  /** Set if the history has independent keys. The operations on a violated key are drawn first. */
  readonly key?: string | undefined
}

export interface TraceFinding {
  readonly atMs: number
  readonly title: string
  readonly message: string
  /** The rule that was broken, and why it matters. */
  readonly rule?: string | undefined
  readonly stack?: string | undefined
  /** The operations and the log entries that it concerns. */
  readonly calls: readonly number[]
  readonly entries: readonly number[]
  /** The acknowledged writes that are missing. */
  readonly lost?: readonly number[] | undefined
  /** If replicas have diverged, the acknowledged writes that each one lacks. */
  readonly lacking?: Readonly<Record<string, readonly number[]>> | undefined
  /** The objects involved, the closest first, and the revision of the suspect write. */
  readonly objects?: readonly string[] | undefined
  readonly revision?: number | undefined
  /** Lines of text. In a difference, `-` marks what was expected and `+` what was found. */
  readonly details?: readonly string[] | undefined
}

/** The longest valid order of the operations on one object. */
export interface Linearization {
  readonly initialState: string
  /** The ids of operations. One that changes the model's state comes with the new state. */
  readonly order: readonly (readonly [id: number, state?: string])[]
  /** The operation that would have to be next, and why it cannot be. */
  readonly stuck: number
  readonly reason: string
}

/** The content of `report.html`. */
export interface TraceReport {
  readonly result: 'held' | 'violated' | 'unknown'
  readonly headline: string
  readonly title: string
  readonly summary: string
  readonly commands: readonly string[]
  readonly warnings: readonly string[]
  /** A sentence on the conditions of the run that no step shows. */
  readonly setting?: string | undefined
  /** How to read the texts of operations. */
  readonly notation?: string | undefined
  /** Whether the first violation came before the first fault. */
  readonly isBeforeFaults?: boolean | undefined
  /** For each container that crashed, a heading and its last lines. */
  readonly crashes?: readonly (readonly string[])[] | undefined
  /** For an application that was tested in steps. */
  readonly steps?: readonly StepChart[] | undefined
  /** The table's first row has the headings. */
  readonly table?: readonly (readonly string[])[] | undefined
  readonly notes?: readonly string[] | undefined
  /** Folded lines of text, by their heading. */
  readonly appendices: Readonly<Record<string, readonly string[]>>
  readonly trace: Trace
  /** Further runs of the same test. The reader chooses among them by their `label`. */
  readonly others?: readonly TraceReport[]
  readonly label?: string
}

type CallRow = [
  string,
  number,
  number | null,
  TracedCall['outcome'],
  boolean | null,
  string,
  Pick<TracedCall, 'name' | 'key'>?,
]

/** As JSON without a "<", which could end a script element. Operations are rows, which halves their size. */
export function encodeReport(report: TraceReport): string {
  const rows = report.trace.calls.map(
    ({ client, callMs, returnMs, outcome, isWrite, text, ...names }): CallRow => [
      client,
      callMs,
      returnMs ?? null,
      outcome,
      isWrite ?? null,
      text,
      names,
    ],
  )
  return JSON.stringify([{ ...report, trace: { ...report.trace, calls: [] } }, rows]).replaceAll(
    '<',
    '\\u003c',
  )
}

export function decodeReport(json: string): TraceReport {
  const [report, rows]: [TraceReport, CallRow[]] = JSON.parse(json)
  const calls = rows.map(([client, callMs, returnMs, outcome, isWrite, text, names]) => ({
    client,
    callMs,
    returnMs: returnMs ?? undefined,
    outcome,
    isWrite: isWrite ?? undefined,
    text,
    ...names,
  }))
  return { ...report, trace: { ...report.trace, calls } }
}

export const emptyTrace: Trace = { events: [], groups: [], faults: [], calls: [], findings: [] }

export function nameOfCall(calls: readonly TracedCall[], id: number): string {
  return calls[id]?.name ?? `#${id}`
}

/** In a history of independent keys, whether an operation is on another key than the first violation. */
export function isOnOtherKey({ calls, findings: [finding] }: Trace, { key }: TracedCall): boolean {
  const violated = calls[finding?.calls.at(-1) ?? -1]?.key
  return violated !== undefined && key !== violated
}

export function isWithinSpan(span: TimeSpan | undefined, atMs: number): boolean {
  return span !== undefined && span.startMs <= atMs && atMs <= span.endMs
}

/** The given faults and the recorded ones, by their start. */
export function faultsOf({ faults, events }: Trace): readonly FaultSpan[] {
  const ended = [...faults]
  let open: readonly (FaultSpan & { readonly process: string })[] = []
  for (const event of events) {
    if (event.type !== 'faults' && event.type !== 'gap') continue
    const { atMs, process } = event
    const active = event.type === 'faults' ? event.active : []
    const own = open.filter((fault) => fault.process === process)
    const current = active.map(
      (fault) => own.find(({ label }) => label === fault.label) ?? { ...fault, process, startMs: atMs },
    )
    for (const fault of own) if (!current.includes(fault)) ended.push({ ...fault, endMs: atMs })
    open = [...open.filter((fault) => !own.includes(fault)), ...current]
  }
  return [...ended, ...open].sort((a, b) => a.startMs - b.startMs)
}

/** The player's geometry: which span of time it shows, and where each lane is. */
import type { TraceStep } from './steps.ts'
import { isOnOtherKey, type TimeSpan, type Trace } from './trace.ts'
import { byNaturalOrder } from './wording.ts'

export interface Lane {
  readonly name: string
  readonly kind: 'member' | 'candidate' | 'other' | 'pod' | 'object' | 'client'
  /** Set for the first lane of a group. */
  readonly group?: string | undefined
  readonly y: number
  readonly height: number
}

export interface LaneLayout {
  readonly lanes: readonly Lane[]
  /** By the id of an operation. */
  readonly callLanes: readonly (Lane | undefined)[]
  readonly height: number
}

const spanMsMin = 0.2
const clientLanesMax = 12
const objectLanesMax = 16
const groupGap = 8

export function padded({ startMs, endMs }: TimeSpan, fraction: number = 0.08): TimeSpan {
  const marginMs = Math.max((endMs - startMs) * fraction, spanMsMin)
  return { startMs: startMs - marginMs, endMs: endMs + marginMs }
}

/** The shortest span that has all the times. */
export function spanOf(times: readonly number[]): TimeSpan {
  const [first = 0] = times
  return {
    startMs: times.reduce((a, b) => Math.min(a, b), first),
    endMs: times.reduce((a, b) => Math.max(a, b), first),
  }
}

/** Scales `view` around `atMs`, which keeps its place. */
export function zoomed(view: TimeSpan, factor: number, atMs: number, whole: TimeSpan): TimeSpan {
  const scale = Math.max(factor, spanMsMin / (view.endMs - view.startMs))
  if (scale > 1 && scale * (view.endMs - view.startMs) >= whole.endMs - whole.startMs) return whole
  return { startMs: atMs - (atMs - view.startMs) * scale, endMs: atMs + (view.endMs - atMs) * scale }
}

/**
 * A view in which a step, the given times and its nearest neighbours can be told apart. An election waits for
 * 300 ms and then votes in 1 ms, so no single scale would do. `view` is kept while it is good enough.
 */
export function following(
  view: TimeSpan,
  atMs: number,
  times: readonly number[],
  steps: readonly TraceStep[],
): TimeSpan {
  const distance = (otherMs: number): number => Math.abs(otherMs - atMs)
  const near = [...new Set(steps.map((step) => step.atMs))].sort((a, b) => distance(a) - distance(b))
  const reachMs = Math.max(30 * distance(near[2] ?? atMs), 1)
  const wanted = spanOf([
    atMs,
    ...times,
    ...near.slice(0, 8).filter((otherMs) => distance(otherMs) <= reachMs),
  ])
  const isShown = [atMs, ...times].every((each) => each > view.startMs && each < view.endMs)
  return isShown && view.endMs - view.startMs < 4 * (wanted.endMs - wanted.startMs)
    ? view
    : padded(wanted, 0.2)
}

/** At most `count` round times, and the decimal places of a second that they need. */
export function ticksOf(
  { startMs, endMs }: TimeSpan,
  count: number,
): { readonly times: readonly number[]; readonly digits: number } {
  const leastMs = (endMs - startMs) / count
  const unitMs = 10 ** Math.floor(Math.log10(leastMs))
  const stepMs = unitMs * ([1, 2, 5].find((factor) => factor * unitMs >= leastMs) ?? 10)
  const first = Math.ceil(startMs / stepMs)
  return {
    times: Array.from(
      { length: Math.floor(endMs / stepMs) - first + 1 },
      (_, index) => (first + index) * stepMs,
    ),
    digits: Math.max(0, 3 - Math.floor(Math.log10(stepMs) + 1e-9)),
  }
}

export function laneLayoutOf(trace: Trace): LaneLayout {
  const kinds = kindsOf(trace)
  const rankOf = (name: string): number =>
    ['member', 'candidate', 'other', 'pod'].indexOf(kinds.get(name) ?? 'other')
  const rest = [...kinds.keys()].filter(
    (name) => kinds.get(name) !== 'object' && !trace.groups.some(({ processes }) => processes.includes(name)),
  )
  const groups = [
    ...trace.groups,
    { name: '', processes: rest.sort((a, b) => rankOf(a) - rankOf(b) || byNaturalOrder(a, b)) },
    {
      name: '',
      processes: [...kinds.keys()].filter((name) => kinds.get(name) === 'object').sort(byNaturalOrder),
    },
  ]
  const heights = {
    member: trace.groups.length > 1 ? 26 : kinds.size > 5 ? 42 : 56,
    candidate: 17,
    other: 13,
    pod: 32,
    object: 20,
    client: kinds.size > 0 ? 22 : 34,
  }
  const lanes: Lane[] = []
  let height = 0
  const add = (name: string, kind: Lane['kind'], group: string | undefined): Lane => {
    height += heights[kind] + (group === undefined ? 0 : groupGap)
    const lane = { name, kind, group, y: height - heights[kind] / 2, height: heights[kind] }
    lanes.push(lane)
    return lane
  }
  for (const { name, processes } of groups)
    for (const [index, process] of processes.entries())
      add(process, kinds.get(process) ?? 'other', index === 0 ? name : undefined)
  const callLanes: (Lane | undefined)[] = trace.calls.map(() => undefined)
  for (const [index, { client, ids }] of clientRows(trace).entries()) {
    const lane = add(client, 'client', index === 0 ? '' : undefined)
    for (const id of ids) callLanes[id] = lane
  }
  return { lanes, callLanes, height: height + groupGap }
}

/**
 * The kind of each lane. Only the objects of the first finding get a lane, or without a finding, the first
 * objects that change.
 */
function kindsOf({ events, findings: [finding] }: Trace): ReadonlyMap<string, Lane['kind']> {
  const kinds = new Map<string, Lane['kind']>()
  const objects = new Set(finding?.objects)
  for (const event of events) {
    const { type, process } = event
    // In a trace about objects, skip start events. A process that did nothing else would get an empty lane.
    if (objects.size > 0 && event.type === 'status' && event.status === 'started') continue
    if (type === 'raft' || type === 'sample') kinds.set(process, 'member')
    else if (type === 'lease') kinds.set(process, 'candidate')
    else if (type === 'pod' || type === 'log') kinds.set(process, 'pod')
    else if ((type === 'status' || type === 'note') && !kinds.has(process)) kinds.set(process, 'other')
    else if (type === 'object' && !finding && objects.size < objectLanesMax) objects.add(process)
  }
  for (const object of objects) kinds.set(object, 'object')
  return kinds
}

interface ClientRow {
  readonly client: string
  readonly ids: number[]
}

/**
 * Concurrent operations of one client get separate rows. The rows nearest to the violation are kept, and the
 * rest share one. The operations on other keys than the violated one share the last row.
 */
function clientRows(trace: Trace): readonly ClientRow[] {
  const { calls, findings } = trace
  const byClient = new Map<string, (ClientRow & { freeMs: number; distanceMs: number })[]>()
  const named = new Set(findings.flatMap((finding) => finding.calls))
  const foundMs = named.size > 0 ? findings[0]?.atMs : undefined
  const otherKeys: ClientRow = { client: 'other keys', ids: [] }
  const sorted = [...calls.entries()]
    .filter(([, call]) => call.client)
    .sort(([, a], [, b]) => a.callMs - b.callMs)
  for (const [id, call] of sorted) {
    const { client, callMs, returnMs = callMs } = call
    if (isOnOtherKey(trace, call) && !named.has(id)) {
      otherKeys.ids.push(id)
      continue
    }
    const rows = byClient.get(client) ?? []
    const row = rows.find(({ freeMs }) => freeMs <= callMs) ??
      rows[clientLanesMax] ?? { client, ids: [], freeMs: 0, distanceMs: Number.MAX_VALUE }
    if (row.ids.push(id) === 1) byClient.set(client, [...rows, row])
    row.freeMs = returnMs
    const distanceMs = client === 'task' || named.has(id) ? -1 : Math.abs(returnMs - (foundMs ?? returnMs))
    row.distanceMs = Math.min(row.distanceMs, distanceMs)
  }
  const ranked = [...byClient.values()].flat().sort((a, b) => a.distanceMs - b.distanceMs)
  const others = { client: 'others', ids: ranked.splice(clientLanesMax).flatMap(({ ids }) => ids) }
  return [...ranked.sort((a, b) => byNaturalOrder(a.client, b.client)), others, otherKeys].filter(
    ({ ids }) => ids.length > 0,
  )
}

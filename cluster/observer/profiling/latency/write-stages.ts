/**
 * Joins the events of all processes into the stages of each write. The audit id leads from the client to the
 * apiserver, the revision from there to the leader, and the log index to the other members:
 *
 *     client ─▶ apiserver ─▶ leader ─▶ the member whose sync completes the quorum ─▶ leader ─▶ client
 *
 * Each stage begins where the one before it ends, so the stages of a write add up to its duration.
 */
import type { Mark, RequestStage, TimelineEvents } from '../../../../lib/platform/instrumentation/timeline.ts'
import { isDefined } from '../../../../lib/platform/narrowing.ts'

/**
 * The stages of a write, in order. If the store was not recorded, the stage `store` replaces the four stages
 * that follow it.
 */
export const writeStages = [
  'request',
  'authentication',
  'queueing',
  'decoding',
  'validation',
  'admission',
  'encoding',
  'store',
  'hop to the leader',
  'WAL sync',
  'replication',
  'apply',
  'response',
] as const
export type WriteStage = (typeof writeStages)[number]

/** The recorded events of each process, by its name. */
export type Recordings = ReadonlyMap<string, TimelineEvents>

/** What the built-in client saw of one write. */
export interface ClientTimes {
  readonly sentMs: number
  respondedMs?: number
  watchedMs?: number
}

export interface StageInterval {
  readonly stage: WriteStage
  readonly process: string
  readonly startMs: number
  readonly endMs: number
}

export interface TracedWrite {
  readonly id: string
  /** The method and path. */
  readonly request: string
  readonly apiserver: string
  readonly startMs: number
  readonly endMs: number
  readonly segments: readonly StageInterval[]
  /** From the leader's apply until the client's watch has the event. It overlaps with the response. */
  readonly watchMs: number | undefined
}

type Boundary = Omit<StageInterval, 'startMs'>

/** The requests that stored an object, and that were recorded from start to end. */
export function traceWrites(
  recordings: Recordings,
  clients: ReadonlyMap<string, ClientTimes>,
): readonly TracedWrite[] {
  const members = [...recordings].map(([name, { marks }]) => new MemberLog(name, marks))
  return [...recordings].flatMap(([apiserver, { marks }]) => {
    const requests = new Map<Mark['id'], Mark[]>()
    for (const mark of marks)
      if (mark.name === 'received') requests.set(mark.id, [mark])
      else requests.get(mark.id)?.push(mark)
    return [...requests]
      .map(([id, own]) => traceWrite(apiserver, own, clients.get(`${id}`), members))
      .filter(isDefined)
  })
}

function traceWrite(
  process: string,
  [received, ...laps]: readonly Mark[],
  client: ClientTimes | undefined,
  members: readonly MemberLog[],
): TracedWrite | undefined {
  const responded = laps.pop()
  const stored = laps.find(({ name, value }) => name === 'store' && value !== undefined)
  if (!received || !stored || responded?.name !== 'responded') return undefined
  const inStore = storeStages(members, Number(stored.value))
  const startMs = client?.sentMs ?? received.atMs
  const endMs = client?.respondedMs ?? responded.atMs
  const boundaries: readonly Boundary[] = [
    ...(client ? [{ stage: 'request', process, endMs: received.atMs } as const] : []),
    ...laps
      .filter((lap): lap is Mark & { name: RequestStage } => writeStages.some((stage) => stage === lap.name))
      .flatMap((lap) => (lap === stored && inStore) || { stage: lap.name, process, endMs: lap.atMs }),
    { stage: 'response', process, endMs },
  ]
  let atMs = startMs
  // A stage must not end before it begins. A write that was resent may have been applied before its last
  // attempt began.
  const segments = boundaries.map((end) => ({
    ...end,
    startMs: atMs,
    endMs: (atMs = Math.max(atMs, end.endMs)),
  }))
  const watchMs = client?.watchedMs && Math.max(0, client.watchedMs - (inStore?.at(-1)?.endMs ?? stored.atMs))
  return {
    id: `${received.id}`,
    request: `${received.value}`,
    apiserver: process,
    startMs,
    endMs,
    segments,
    watchMs,
  }
}

function storeStages(members: readonly MemberLog[], revision: number): readonly Boundary[] | undefined {
  const [entry] = members
    .map((member) => member.entryOf(revision))
    .filter(isDefined)
    .sort((a, b) => a.index - b.index)
  if (entry === undefined) return undefined
  const [lastSync] = members
    .map((member) => member.syncOf(entry.index))
    .filter(isDefined)
    .filter(({ endMs }) => endMs <= entry.committedMs)
    .sort((a, b) => b.endMs - a.endMs)
  const { process } = entry
  return (
    lastSync && [
      { stage: 'hop to the leader', process, endMs: entry.proposedMs },
      { stage: 'replication', process, endMs: lastSync.startMs },
      lastSync,
      { stage: 'replication', process, endMs: entry.committedMs },
      { stage: 'apply', process, endMs: entry.appliedMs },
    ]
  )
}

/** How long each entry took to reach the disk, by member. */
export function syncTimes(recordings: Recordings): ReadonlyMap<string, readonly number[]> {
  return new Map(
    [...recordings].map(([name, { marks }]) => {
      const log = new MemberLog(name, marks)
      const syncs = marks
        .filter((mark) => mark.name === 'written')
        .map((mark) => log.syncOf(Number(mark.id)))
        .filter(isDefined)
      return [name, syncs.map(({ startMs, endMs }) => endMs - startMs)]
    }),
  )
}

class MemberLog {
  readonly #process: string
  readonly #byName = new Map<Mark['name'], Mark[]>()

  constructor(process: string, marks: readonly Mark[]) {
    this.#process = process
    for (const mark of marks) {
      const same = this.#byName.get(mark.name)
      if (same) same.push(mark)
      else this.#byName.set(mark.name, [mark])
    }
  }

  /** The first entry that this member proposed, and after which the store had reached `revision`. */
  entryOf(revision: number) {
    const applied = this.#first('applied', 'value', revision)
    const index = Number(applied?.id)
    const proposed = this.#first('proposed', 'id', index)
    const committed = this.#first('committed', 'id', index)
    if (!applied || !committed || proposed?.id !== index) return undefined
    const times = { proposedMs: proposed.atMs, committedMs: committed.atMs, appliedMs: applied.atMs }
    return { process: this.#process, index, ...times }
  }

  syncOf(index: number): StageInterval | undefined {
    const written = this.#first('written', 'id', index)
    const synced = written && this.#first('synced', 'value', Number(written.value))
    return synced && { stage: 'WAL sync', process: this.#process, startMs: written.atMs, endMs: synced.atMs }
  }

  /** The first mark whose `field` is at least `least`. */
  #first(name: Mark['name'], field: 'id' | 'value', least: number): Mark | undefined {
    const marks = this.#byName.get(name) ?? []
    let low = 0
    let high = marks.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (Number(marks[middle]?.[field]) < least) low = middle + 1
      else high = middle
    }
    return marks[low]
  }
}

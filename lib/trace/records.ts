/** Reads the files of `lib/platform/node/recorder.ts`, and merges the events of several processes. */
import { type Files, FilesError } from '../platform/files.ts'
import { isDefined } from '../platform/narrowing.ts'
import type { MeasurementEvent, TracedMessage, EventOrigin, TraceEvent } from './events.ts'

/** `rotated` begins a file, and has the time of the previous file's last event. `checked` ends a check. */
type Line =
  TraceEvent | (EventOrigin & { readonly type: 'rotated' }) | (EventOrigin & { readonly type: 'checked' })

const lineTypes = ['raft', 'lease', 'status', 'faults', 'measurement', 'rotated', 'checked']
const preservedLinesMax = 4_000

/** Changes whenever a record in `directory` does. */
export function recordsVersion(files: Files, directory: string): string {
  return pathsIn(files, directory)
    .map((path) => files.stat(path)?.sizeBytes)
    .join()
}

/** Adds a command's result to the records, so that the dashboard shows the same figure as the command. */
export function recordMeasurement(
  files: Files,
  directory: string,
  event: MeasurementEvent & EventOrigin,
): void {
  try {
    files.write(`${directory}/${event.process}.jsonl`, `\n${JSON.stringify(event)}`, { append: true })
  } catch (error) {
    // Without the measurement, the dashboard still shows what the processes have recorded.
    if (!(error instanceof FilesError)) throw error
  }
}

/** Leaves out torn lines and the events of later releases, and adds a gap where events were discarded. */
export function readRecords(files: Files, directory: string): readonly TraceEvent[] {
  const lines = readLines(files, directory)
  const events = lines.filter((line) => line.type !== 'rotated' && line.type !== 'checked')
  const gaps = lines
    .map(({ type, process, atMs: endMs }): TraceEvent | undefined => {
      if (type !== 'rotated' || events.some(({ atMs }) => atMs === endMs)) return undefined
      // Ignore status events. The supervisor records them, so they do not show that the process itself was
      // recording.
      const last = events.findLast(
        (event) => event.atMs < endMs && event.process === process && event.type !== 'status',
      )
      return { type: 'gap', process, atMs: Math.min((last ?? events[0])?.atMs ?? endMs, endMs), endMs }
    })
    .filter(isDefined)
  return merged([...events, ...gaps])
}

/**
 * Runs a check, whose elections may fill the records. What has been recorded since the previous check is
 * first copied to a file that no process rotates.
 */
export async function preservingRecords<T>(
  files: Files,
  directory: string | undefined,
  check: () => Promise<T>,
): Promise<T> {
  if (directory === undefined) return check()
  const path = `${directory}/preserved.jsonl`
  const preserve = (select: (lines: readonly Line[]) => readonly Line[]): void => {
    try {
      const added = select(readLines(files, directory)).map((line) => JSON.stringify(line))
      const texts = new Set([...unlessMissing(() => files.readText(path).split('\n')), ...added])
      files.write(path, [...texts].slice(-preservedLinesMax).join('\n'))
    } catch (error) {
      // If the disk cannot be written, only the record is lost, and the player marks the gap.
      if (!(error instanceof FilesError)) throw error
    }
  }
  preserve((lines) => {
    const checkedMs = lines.findLast(({ type }) => type === 'checked')?.atMs ?? -Infinity
    const earlier = lines.filter(
      ({ atMs, type }) => atMs <= checkedMs && ['raft', 'lease', 'faults'].includes(type),
    )
    // Keep the last state of each process, because it names the leader that the next election replaces. Put a
    // `rotated` line before that state, as in a rotated file, so that a reader notices if the check's own
    // events were discarded.
    const ends = [...new Set(earlier.map(({ process }) => process))].flatMap((process): readonly Line[] => {
      const [last, previous] = earlier.filter((line) => line.process === process).reverse()
      return last && previous ? [{ process, type: 'rotated', atMs: previous.atMs }, last] : []
    })
    return [...ends, ...lines.filter(({ atMs }) => atMs > checkedMs)]
  })
  try {
    return await check()
  } finally {
    preserve((lines) => [{ process: 'check', type: 'checked', atMs: lines.at(-1)?.atMs ?? 0 }])
  }
}

function readLines(files: Files, directory: string): readonly Line[] {
  const texts = pathsIn(files, directory).flatMap((path) =>
    unlessMissing(() => files.readText(path).split('\n')),
  )
  // A line is read twice if it has been preserved, or if its file is rotated meanwhile.
  return [...new Set(texts)].flatMap(parseLine).sort((a, b) => a.atMs - b.atMs)
}

/** The events since `zeroMs`, timed from then. Each process begins in the state that it last recorded. */
export function eventsSince(events: readonly TraceEvent[], zeroMs: number): readonly TraceEvent[] {
  const earlier = new Map(events.filter(({ atMs }) => atMs < zeroMs).map((event) => [event.process, event]))
  const initial = [...earlier.values()]
    .filter((event) => event.type === 'raft')
    .map(
      (event): TraceEvent => ({
        type: 'sample',
        atMs: 0,
        process: event.process,
        role: event.state.role,
        term: event.state.term,
        leader: event.state.leader,
      }),
    )
  const later = events.filter(({ atMs, type }) => atMs >= zeroMs && type !== 'faults' && type !== 'gap')
  const gaps = events
    .map((event) =>
      event.type === 'gap' && event.endMs > zeroMs
        ? { ...event, atMs: Math.max(0, event.atMs - zeroMs), endMs: event.endMs - zeroMs }
        : undefined,
    )
    .filter(isDefined)
  return [...initial, ...later.map((event) => ({ ...event, atMs: event.atMs - zeroMs })), ...gaps].sort(
    (a, b) => a.atMs - b.atMs,
  )
}

/** Sorts events by time, and replaces the ids of members with their names. */
export function merged(events: readonly TraceEvent[]): readonly TraceEvent[] {
  const names = new Map(
    events.filter((event) => event.type === 'raft').map((event) => [event.id, event.process]),
  )
  const nameOf = (id: string): string => names.get(id) ?? id
  const rename = (message: TracedMessage): TracedMessage => ({ ...message, peer: nameOf(message.peer) })
  return events
    .map((event): TraceEvent => {
      if (event.type !== 'raft' || event.id === event.process) return event
      const { state, read } = event
      return {
        ...event,
        received: event.received.map(rename),
        sent: event.sent.map(rename),
        read: read && { ...read, confirmedBy: read.confirmedBy?.map(nameOf) },
        state: {
          ...state,
          vote: state.vote && nameOf(state.vote),
          leader: state.leader && nameOf(state.leader),
          voters: state.voters.map(nameOf),
          outgoing: state.outgoing.map(nameOf),
          matches: state.matches?.map(([peer, index]) => [nameOf(peer), index]),
        },
      }
    })
    .sort((a, b) => a.atMs - b.atMs)
}

function pathsIn(files: Files, directory: string): readonly string[] {
  return unlessMissing(() => files.list(directory)).map((name) => `${directory}/${name}`)
}

function unlessMissing(read: () => readonly string[]): readonly string[] {
  try {
    return read()
  } catch (error) {
    if (error instanceof FilesError && error.code === 'ENOENT') return []
    throw error
  }
}

function parseLine(text: string): Line | [] {
  try {
    const line: Line = JSON.parse(text)
    return lineTypes.includes(line.type) ? line : []
  } catch {
    return []
  }
}

/** Reads the files of `platform/node/recorder.ts`, and merges the events of several processes. */
import { type Files, FilesError } from '../platform/files.ts'
import type { Message, TraceEvent } from './events.ts'

/** Changes whenever a record in `directory` does. */
export function recordsVersion(files: Files, directory: string): string {
  return pathsIn(files, directory)
    .map((path) => files.stat(path)?.sizeBytes)
    .join()
}

/** Leaves out torn lines, and the events of later releases. */
export function readRecords(files: Files, directory: string): readonly TraceEvent[] {
  const lines = pathsIn(files, directory).flatMap((path) =>
    unlessMissing(() => files.readText(path).split('\n')),
  )
  // A file that is rotated meanwhile is read twice.
  return merged([...new Set(lines)].flatMap(parseEvent))
}

/** The events since `zeroMs`, timed from then. Each process begins in the state that it last recorded. */
export function eventsSince(events: readonly TraceEvent[], zeroMs: number): readonly TraceEvent[] {
  const earlier = new Map(events.filter(({ atMs }) => atMs < zeroMs).map((event) => [event.process, event]))
  const initial = [...earlier.values()].flatMap((event): TraceEvent | [] =>
    event.type === 'raft'
      ? {
          type: 'sample',
          atMs: 0,
          process: event.process,
          role: event.state.role,
          term: event.state.term,
          leader: event.state.leader,
        }
      : [],
  )
  const later = events.filter(({ atMs, type }) => atMs >= zeroMs && type !== 'faults')
  return [...initial, ...later.map((event) => ({ ...event, atMs: event.atMs - zeroMs }))]
}

/** Sorts events by time, and replaces the ids of members with their names. */
export function merged(events: readonly TraceEvent[]): readonly TraceEvent[] {
  const names = new Map(events.flatMap((event) => (event.type === 'raft' ? [[event.id, event.process]] : [])))
  const nameOf = (id: string): string => names.get(id) ?? id
  const rename = (message: Message): Message => ({ ...message, peer: nameOf(message.peer) })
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

function parseEvent(line: string): TraceEvent | [] {
  try {
    const event: TraceEvent = JSON.parse(line)
    return ['raft', 'lease', 'status', 'faults'].includes(event.type) ? event : []
  } catch {
    return []
  }
}

/** A viewer's state: the event stream reduced to one immutable value. Used in Node and in the browser. */
import type { DashboardFrame, StreamHello, ObjectRow, StoryLine, StreamEvent } from './protocol.ts'

export interface DashboardRecording {
  readonly hello: StreamHello | undefined
  /** Oldest first, like `story`. */
  readonly frames: readonly DashboardFrame[]
  readonly story: readonly StoryLine[]
  /** The current objects by UID. The map is replaced when an object changes. */
  readonly objects: ReadonlyMap<string, ObjectRow>
}

export const emptyRecording: DashboardRecording = {
  hello: undefined,
  frames: [],
  story: [],
  objects: new Map(),
}

/** Five minutes of frames. When a limit is exceeded, the oldest entry is dropped. */
const framesMax = 1200
const storyLinesMax = 200

/** The recording after one more event. */
export function withStreamEvent(recording: DashboardRecording, event: StreamEvent): DashboardRecording {
  switch (event.type) {
    case 'hello':
      return { ...emptyRecording, hello: event }
    case 'frame':
      return { ...recording, frames: [...recording.frames.slice(1 - framesMax), event] }
    case 'story':
      return { ...recording, story: [...recording.story.slice(1 - storyLinesMax), event] }
    case 'objects': {
      const objects = new Map(recording.objects)
      for (const uid of event.removed) objects.delete(uid)
      for (const row of event.put) objects.set(row.uid, row)
      return { ...recording, objects }
    }
  }
}

/** The events that rebuild this recording for a late viewer. */
export function backlogEventsOf({
  hello,
  frames,
  story,
  objects,
}: DashboardRecording): readonly StreamEvent[] {
  if (hello === undefined) return []
  const past: readonly StreamEvent[] = [
    { type: 'objects', put: [...objects.values()], removed: [] },
    ...story,
    ...frames,
  ]
  return [{ ...hello, backlog: past.length }, ...past]
}

/**
 * Reads a stream in batches. The first batch contains the whole backlog, so history is never shown as live.
 */
export async function* readStreamEvents(
  read: () => Promise<Uint8Array | undefined>,
): AsyncGenerator<readonly StreamEvent[]> {
  const decoder = new TextDecoder()
  const batch: StreamEvent[] = []
  let rest = ''
  for (let chunk = await read(); chunk !== undefined; chunk = await read()) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) batch.push(JSON.parse(line))
    const [first] = batch
    if (first?.type !== 'hello' || batch.length > (first.backlog ?? 0)) yield batch.splice(0)
  }
}

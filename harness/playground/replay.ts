/** Replays a saved run of the playground in Node, for `skedia replay`. */
import { type Phrase, verdictPhrase } from '../../cluster/dashboard/phrases.ts'
import type { StoryLine } from '../../cluster/dashboard/protocol.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { SavedRun } from './script.ts'
import { Session } from './session.ts'

export interface PlaygroundReplay {
  readonly traceHash: string
  /** The page's indicator at the end, or the failure that ended the run. */
  readonly verdict: Phrase
}

/** The dashboard keeps a limited history, so the replay takes its lines in slices. */
const sliceUs = 10_000_000

export async function replaySavedRun(
  run: SavedRun,
  onLine: (line: StoryLine) => void,
): Promise<PlaygroundReplay> {
  const session = new Session(run)
  session.start()
  let position = await session.advance({ untilUs: 0, actions: run.actions })
  for (;;) {
    const isAtEnd = position.atUs >= run.endUs || position.failure !== undefined
    const { events } = await session.view(isAtEnd)
    for (const event of events) if (event.type === 'story') onLine(event)
    if (isAtEnd) break
    const untilUs = Math.min(run.endUs, position.atUs + sliceUs)
    position = await session.advance({ untilUs, actions: run.actions.slice(position.actionCount) })
  }
  const { traceHash, failure } = position
  if (failure !== undefined) return { traceHash, verdict: { tone: 'bad', text: failure } }
  return { traceHash, verdict: verdictPhrase(defined(session.recording.frames.at(-1), 'a frame')) }
}

/** The event history, newest first. Clicking an event seeks to it. */
import type { VNode } from 'preact'
import { clockTime } from '../phrases.ts'
import type { Frame } from '../protocol.ts'
import { Card, Status } from './parts.tsx'
import type { Playback } from './playback.ts'

export function Story({ playback, frame }: { readonly playback: Playback; readonly frame: Frame }): VNode {
  const { story } = playback.recording
  return (
    <Card id="story" title="History" hint="Click an event to go back to it">
      <ol aria-live="polite">
        {story.toReversed().map(({ atMs, tone, text }) => (
          <li key={`${atMs} ${text}`} class={atMs > frame.atMs ? 'future' : ''}>
            <button onClick={() => playback.seek({ atMs, tone, text })}>
              <Status tone={tone} text={text} />
              <time>{clockTime(atMs)}</time>
            </button>
          </li>
        ))}
      </ol>
    </Card>
  )
}

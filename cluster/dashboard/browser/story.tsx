/** The event history, newest first. Clicking an event seeks to it. */
import type { VNode } from 'preact'
import { clockTime } from '../phrases.ts'
import type { DashboardFrame } from '../protocol.ts'
import { Card, StatusBadge } from './parts.tsx'
import type { DashboardPlayback } from './playback.ts'

export function Story({
  playback,
  frame,
}: {
  readonly playback: DashboardPlayback
  readonly frame: DashboardFrame
}): VNode {
  const { story } = playback.recording
  return (
    <Card id="story" title="History" hint="Click an event to go back to it">
      <ol aria-live="polite">
        {story.toReversed().map(({ atMs, tone, text }) => (
          <li key={`${atMs} ${text}`} class={atMs > frame.atMs ? 'future' : ''}>
            <button onClick={() => playback.seek({ atMs, tone, text })}>
              <StatusBadge tone={tone} text={text} />
              <time>{clockTime(atMs)}</time>
            </button>
          </li>
        ))}
      </ol>
    </Card>
  )
}

/** The timeline of leadership, faults and write latency, with its scrubber. */
import type { VNode } from 'preact'
import { faultLabel, shortNameOf, timeOfDay } from '../phrases.ts'
import type { Frame } from '../protocol.ts'
import { type Span, spansOf } from '../recording.ts'
import { LatencyPlot } from './latency-plot.tsx'
import { Card } from './parts.tsx'
import type { Playback } from './playback.ts'

const windowMs = 45_000
/** A shorter span has no room for its label. */
const labelledMsMin = 1_500

interface Props {
  readonly playback: Playback
  readonly frame: Frame
}

export function Timeline({ playback, frame }: Props): VNode {
  const all = playback.recording.frames
  const lastMs = (all.at(-1) ?? frame).atMs
  // Scroll by whole pages, so that the window does not move under the cursor.
  const pagesBack = Math.floor((lastMs - frame.atMs) / windowMs)
  const fromMs = Math.max((all[0] ?? frame).atMs, lastMs - (pagesBack + 1) * windowMs)
  const toMs = fromMs + windowMs
  const frames = all.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs)
  const percent = (ms: number) => `${(100 * ms) / windowMs}%`
  const bar = (span: Span, kind: string) => (
    <span
      class={kind}
      title={span.label}
      style={{ left: percent(span.fromMs - fromMs), width: percent(span.toMs - span.fromMs) }}
    >
      {span.toMs - span.fromMs >= labelledMsMin && span.label}
    </span>
  )
  const faults = spansOf(frames, (one) => one.faults.map(faultLabel).join(', ') || undefined)
  return (
    <Card
      id="timeline"
      title="Timeline"
      hint="Leadership, faults and write latency (○ not acknowledged)"
      tools={<Scrubber playback={playback} frame={frame} />}
    >
      <div class="axis">
        {frame.members.map(({ name }, index) => (
          <div class="lane" key={name}>
            <b class="name">{shortNameOf(name, index)}</b>
            <div>
              {spansOf(frames, (one) => roleLabel(one, name)).map((span) =>
                bar(span, span.label.split(' ')[0] ?? ''),
              )}
            </div>
          </div>
        ))}
        <LatencyPlot writes={frames.flatMap(({ traffic }) => traffic.writes)} fromMs={fromMs} toMs={toMs} />
        <div
          class="bands"
          onClick={({ clientX, currentTarget }) => {
            const { left, width } = currentTarget.getBoundingClientRect()
            playback.seek(fromMs + (windowMs * (clientX - left)) / width)
          }}
        >
          {faults.map((span) => bar(span, 'band'))}
          {!playback.isLive && <span class="cursor" style={{ left: percent(frame.atMs - fromMs) }} />}
        </div>
      </div>
    </Card>
  )
}

function roleLabel(frame: Frame, name: string): string | undefined {
  const member = frame.members.find((one) => one.name === name)
  if (member === undefined || member.role === 'follower') return undefined
  return member.role === 'leader' ? `leader of term ${member.term}` : member.role
}

function Scrubber({ playback, frame }: Props): VNode {
  const { frames } = playback.recording
  return (
    <div class="scrubber">
      <button aria-label="Previous event" onClick={() => playback.step('back')}>
        ‹
      </button>
      <input
        type="range"
        aria-label="Playback position"
        aria-valuetext={timeOfDay(frame.atMs)}
        max={frames.length - 1}
        value={playback.index}
        onInput={(event) => playback.seek(frames[event.currentTarget.valueAsNumber]?.atMs ?? 0)}
      />
      <button aria-label="Next event" onClick={() => playback.step('forward')}>
        ›
      </button>
      <button onClick={playback.toggle}>{playback.isLive ? 'Freeze' : 'Go live'}</button>
    </div>
  )
}

/**
 * Chooses the *frame*, a snapshot of the cluster, that the dashboard's panels show. That is the present one,
 * or the one at the event (*step*) that the user has selected in the player.
 */
import { useContext, useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { type PlayerState, usePlayer } from '../../../lib/trace/browser/player-state.ts'
import { emptyTrace, isWithinSpan, type Trace } from '../../../lib/trace/trace.ts'
import { liveTrace } from '../live-trace.ts'
import type { DashboardFrame, StoryLine } from '../protocol.ts'
import type { DashboardRecording } from '../recording.ts'
import { HostContext } from './host.ts'

export interface DashboardPlayback {
  readonly player: PlayerState
  readonly recording: DashboardRecording
  /** The index of the displayed frame. A step that is older than all frames shows the present frame. */
  readonly index: number
  readonly isLive: boolean
  /** Whether the player's step is older than every frame. */
  readonly isBeforeFrames: boolean
  seek(line: Omit<StoryLine, 'type'>): void
  /** Seeks to the previous or next line of the history. */
  step(direction: 'back' | 'forward'): void
  /** Freezes a live view, or makes any other view live. */
  toggle(): void
  goLive(): void
}

export function usePlayback(live: DashboardRecording, present: DashboardFrame): DashboardPlayback {
  const elections = useElections(present.elections?.version)
  const trace = useMemo(() => liveTrace(elections, live.frames), [elections, live.frames])
  const player = usePlayer(trace, present.atMs)
  const atMs = player.step?.atMs ?? Infinity
  // Frames are dropped after five minutes, but not while one of them is shown.
  const held = useRef(live)
  if (atMs >= (live.frames[0]?.atMs ?? 0)) held.current = live
  const found = held.current.frames.findLastIndex((frame) => frame.atMs <= atMs)
  const [recording, index] = found < 0 ? [live, live.frames.length - 1] : [held.current, found]
  const seek: DashboardPlayback['seek'] = (line) =>
    player.select(line, isWithinSpan(player.view, line.atMs) ? player.view : undefined)
  const goLive = () => player.select(undefined)
  return {
    ...{ player, recording, index, seek, goLive },
    isBeforeFrames: found < 0,
    isLive: player.step === undefined,
    toggle: () =>
      player.isFollowing
        ? seek({ atMs: present.atMs, tone: 'plain', text: 'The view is frozen.' })
        : goLive(),
    step: (direction) => {
      const { story } = recording
      const line =
        direction === 'back'
          ? story.findLast((each) => each.atMs < atMs)
          : story.find((each) => each.atMs > atMs)
      if (line) seek(line)
      else if (direction === 'forward') goLive()
    },
  }
}

/** Fetches the recorded elections again whenever their version changes. */
function useElections(version: string | undefined): Trace {
  const host = useContext(HostContext)
  const [trace, setTrace] = useState(emptyTrace)
  useEffect(() => {
    const end = new AbortController()
    // A host that does not respond is reported elsewhere.
    host.fetchTrace(end.signal).then(setTrace, () => {})
    return () => end.abort()
  }, [host, version])
  return trace
}

/** The frame that is shown, and those just before it. */
export function recentFrames(
  { recording, index }: DashboardPlayback,
  count: number,
): readonly DashboardFrame[] {
  return recording.frames.slice(Math.max(0, index + 1 - count), index + 1)
}

/** Playback state: either live, or a position in a frozen recording. */
import { useState } from 'preact/hooks'
import type { Frame } from '../protocol.ts'
import type { Recording } from '../recording.ts'

export interface Playback {
  readonly recording: Recording
  /** The index of the displayed frame. */
  readonly index: number
  readonly isLive: boolean
  seek(atMs: number): void
  /** Seeks to the previous or next event. */
  step(direction: 'back' | 'forward'): void
  toggle(): void
  goLive(): void
}

export function usePlayback(live: Recording): Playback {
  const [frozen, setFrozen] = useState<{ readonly recording: Recording; readonly index: number }>()
  const { recording, index } = frozen ?? { recording: live, index: live.frames.length - 1 }
  const seek = (atMs: number) =>
    setFrozen({
      recording,
      index: Math.max(
        0,
        recording.frames.findLastIndex((frame) => frame.atMs <= atMs),
      ),
    })
  const goLive = () => setFrozen(undefined)
  return {
    recording,
    index,
    isLive: frozen === undefined,
    seek,
    goLive,
    toggle: () => setFrozen(frozen ? undefined : { recording, index }),
    step: (direction) => {
      const nowMs = recording.frames[index]?.atMs ?? 0
      const next = recording.story.find((line) => line.atMs > nowMs)
      if (direction === 'back') seek(recording.story.findLast((line) => line.atMs < nowMs)?.atMs ?? 0)
      else if (next) seek(next.atMs)
      else goLive()
    },
  }
}

/** The frame that is shown, and those just before it. */
export function recentFrames({ recording, index }: Playback, count: number): readonly Frame[] {
  return recording.frames.slice(Math.max(0, index + 1 - count), index + 1)
}

/**
 * Maps log indexes to WAL frames so that entries can be read back. Frames are ordered by their first entry. A
 * new frame supersedes any entries that it overwrites in earlier frames.
 *
 *   frame 1 [1 2 3]   frame 2 [4 5 6]   frame 3 [5' 6']      entry 4: frame 2 · entry 5: frame 3
 */
import type { LogIndex } from '../types.ts'
import { toLogIndex } from '../types.ts'

/** A segment that holds frames. */
export interface FrameHolder {
  readonly path: string
  readonly salt: number
}

export interface FrameLocation {
  readonly firstIndex: LogIndex
  readonly segment: FrameHolder
  /** The frame's byte offset in the segment. */
  readonly position: number
  readonly sizeBytes: number
}

export class FrameIndex {
  /** `bytesBefore` is the total size of all earlier frames. */
  #frames: (FrameLocation & { readonly bytesBefore: number })[] = []
  #bytes = 0

  /** The total size of all frames ever added. Never decreases. */
  get addedBytes(): number {
    return this.#bytes
  }

  /** Records the most recently written frame. */
  add(location: FrameLocation): void {
    while ((this.#frames.at(-1)?.firstIndex ?? 0) >= location.firstIndex) this.#frames.pop()
    const { firstIndex, segment, position, sizeBytes } = location
    this.#frames.push({ firstIndex, segment, position, sizeBytes, bytesBefore: this.#bytes })
    this.#bytes += sizeBytes
  }

  /** Returns the frame that contains `index`, and the first index of the next frame. */
  find(
    index: LogIndex,
  ): { readonly location: FrameLocation; readonly nextIndex: LogIndex | undefined } | undefined {
    const next = this.#firstWhere(({ firstIndex }) => firstIndex > index)
    const location = this.#frames[next - 1]
    return location && { location, nextIndex: this.#frames[next]?.firstIndex }
  }

  /** Returns the lowest index followed by at most `bytesMax` of frames; undefined if no frame fits. */
  indexBefore(bytesMax: number): LogIndex | undefined {
    const first = this.#frames[this.#firstWhere(({ bytesBefore }) => this.#bytes - bytesBefore <= bytesMax)]
    return first && toLogIndex(first.firstIndex - 1)
  }

  /** Removes the frames of a segment, which must be the oldest. */
  forget(segment: FrameHolder): void {
    this.#frames = this.#frames.slice(this.#firstWhere(({ segment: { path } }) => path !== segment.path))
  }

  /** Binary search for the first frame that satisfies `isLater`, which must be monotonic. */
  #firstWhere(isLater: (location: FrameLocation & { readonly bytesBefore: number }) => boolean): number {
    let from = 0
    let to = this.#frames.length
    while (from < to) {
      const middle = (from + to) >> 1
      const location = this.#frames[middle]
      if (location && isLater(location)) to = middle
      else from = middle + 1
    }
    return from
  }
}

/**
 * Where the WAL's frames lie, so that entries can be read back. Ordered by the first entry that each frame
 * holds: a frame takes the location of those whose entries it replaces, and of one that it replaces in part
 * only the rest counts.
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
  /** Of its first byte in the segment. */
  readonly position: number
  readonly sizeBytes: number
}

export class FrameIndex {
  /** Each with what all frames before it weigh. */
  #frames: (FrameLocation & { readonly bytesBefore: number })[] = []
  #bytes = 0

  /** What all frames weigh that were ever added. Never falls. */
  get addedBytes(): number {
    return this.#bytes
  }

  /** A frame was written after all others. */
  add(location: FrameLocation): void {
    while ((this.#frames.at(-1)?.firstIndex ?? 0) >= location.firstIndex) this.#frames.pop()
    const { firstIndex, segment, position, sizeBytes } = location
    this.#frames.push({ firstIndex, segment, position, sizeBytes, bytesBefore: this.#bytes })
    this.#bytes += sizeBytes
  }

  /** The frame that holds the entry at `index`, and the first entry that the next one holds. */
  find(
    index: LogIndex,
  ): { readonly location: FrameLocation; readonly nextIndex: LogIndex | undefined } | undefined {
    const next = this.#firstWhere(({ firstIndex }) => firstIndex > index)
    const location = this.#frames[next - 1]
    return location && { location, nextIndex: this.#frames[next]?.firstIndex }
  }

  /** The least index after which frames of at most `bytesMax` follow; undefined when not even one does. */
  indexBefore(bytesMax: number): LogIndex | undefined {
    const first = this.#frames[this.#firstWhere(({ bytesBefore }) => this.#bytes - bytesBefore <= bytesMax)]
    return first && toLogIndex(first.firstIndex - 1)
  }

  /** The frames of this segment are gone; it is the oldest. */
  forget(segment: FrameHolder): void {
    this.#frames = this.#frames.slice(this.#firstWhere(({ segment: { path } }) => path !== segment.path))
  }

  /** Where those begin for which `isLater` holds: it holds for all after the first one. */
  #firstWhere(isLater: (location: FrameLocation & { readonly bytesBefore: number }) => boolean): number {
    let [from, to] = [0, this.#frames.length]
    while (from < to) {
      const middle = (from + to) >> 1
      const location = this.#frames[middle]
      if (location && isLater(location)) to = middle
      else from = middle + 1
    }
    return from
  }
}

/** Lets work on a large input stop with a message before V8 would abort the process for lack of memory. */
import { getHeapStatistics } from 'node:v8'
import { collectGarbage } from './collect-garbage.ts'

/**
 * The share of the heap that live data may fill. V8 aborts the process when its collections leave the heap
 * 80% full.
 */
const usableShare = 0.75
/**
 * A collection is forced only above this share. The margin over `usableShare` avoids a collection on every
 * call when the heap is nearly full.
 */
const collectedShare = 0.85
/** The part of the limit that is reserved for young objects. */
const youngBytes = 48 * 2 ** 20

/** Whether `bytes` more fit in the JavaScript heap. It is cheap unless the heap is nearly full. */
export function hasHeapRoom(bytes: number): boolean {
  if (process.versions['bun']) return true // its heap has no fixed limit
  const fitsIn = (share: number): boolean => {
    const { used_heap_size: usedBytes, heap_size_limit: limitBytes } = getHeapStatistics()
    return usedBytes + bytes <= share * Math.max(limitBytes - youngBytes, limitBytes / 2)
  }
  if (fitsIn(collectedShare)) return true
  collectGarbage()
  return fitsIn(usableShare)
}

/** Completes the sentence "the history needs …". */
export function describeHeapShortage(): string {
  const limitMiB = Math.round(getHeapStatistics().heap_size_limit / 2 ** 20)
  const largerMiB = Math.max(2048, 2 ** Math.round(Math.log2(2 * limitMiB)))
  return `more than Node's heap of ${limitMiB} MiB; set NODE_OPTIONS=--max-old-space-size=${largerMiB}, or check a shorter history`
}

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
const mebibyte = 2 ** 20
/** The most that V8 reserves for young objects by default. It depends on the machine's memory. */
const youngBytesMax = 96 * mebibyte

/** The limit for objects that live long. V8 reports only the sum of it and the young generation. */
function oldSpaceLimitBytes(): number {
  const { heap_size_limit: limitBytes } = getHeapStatistics()
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')
  const givenMiB = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1])
  if (givenMiB > 0 && givenMiB * mebibyte < limitBytes) return givenMiB * mebibyte
  return Math.max(limitBytes - youngBytesMax, limitBytes / 2)
}

/** Whether `bytes` more fit in the JavaScript heap. It is cheap unless the heap is nearly full. */
export function hasHeapRoom(bytes: number): boolean {
  if (process.versions['bun']) return true // its heap has no fixed limit
  const limitBytes = oldSpaceLimitBytes()
  const fitsIn = (share: number): boolean => getHeapStatistics().used_heap_size + bytes <= share * limitBytes
  if (fitsIn(collectedShare)) return true
  collectGarbage()
  return fitsIn(usableShare)
}

/** Completes the sentence "the history needs …". */
export function describeHeapShortage(): string {
  const limitMiB = Math.round(oldSpaceLimitBytes() / mebibyte)
  const largerMiB = Math.max(2048, 2 ** Math.round(Math.log2(2 * limitMiB)))
  return `more than Node's heap of ${limitMiB} MiB; set NODE_OPTIONS=--max-old-space-size=${largerMiB}, or check a shorter history`
}

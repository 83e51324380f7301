/**
 * Work that may be too long for one turn of the event loop is written as a generator, which yields between
 * slices. Slices are measured in data and not in time, so they are the same in a simulation. Work that fits
 * into one slice ends synchronously.
 */
import { type Clock, sleep } from '../clock.ts'
import { tunable } from '../instrumentation/tunable.ts'

export type Sliced<T = void> = Generator<void, T, void>

/** A few milliseconds of work. */
export const sliceBytes = tunable('slice bytes', 1024 * 1024, [1, 3000])
/** Handling an item costs about as much as copying this many bytes. */
export const itemBytes = 1024

/** Counts the work since the last yield: `if (slice.isSpent(bytes)) yield`. */
export class Slice {
  #spentBytes = 0

  isSpent(bytes = 0, items = 1): boolean {
    this.#spentBytes += bytes + items * itemBytes
    if (this.#spentBytes < sliceBytes()) return false
    this.#spentBytes = 0
    return true
  }
}

/** Runs all slices at once. */
export function complete<T>(work: Sliced<T>): T {
  for (;;) {
    const next = work.next()
    if (next.done) return next.value
  }
}

/** Runs the first slice now, and one more in each turn of the event loop. `work` must not throw. */
export function runSliced<T>(
  clock: Pick<Clock, 'setTimer'>,
  work: Sliced<T>,
  done: (result: T) => void,
): void {
  const next = work.next()
  if (next.done) done(next.value)
  else clock.setTimer(0, () => runSliced(clock, work, done))
}

/** Runs one slice in each turn of the event loop. */
export async function completeInTurns<T>(clock: Clock, work: Sliced<T>): Promise<T> {
  for (;;) {
    const next = work.next()
    if (next.done) return next.value
    await sleep(clock, 0)
  }
}

/** A stable merge sort. */
export function* sortInSlices<T extends object>(
  items: readonly T[],
  compare: (a: T, b: T) => number,
  slice: Slice = new Slice(),
): Sliced<T[]> {
  if (items.length <= Math.max(1, sliceBytes() / itemBytes)) {
    if (slice.isSpent(0, items.length)) yield
    return items.toSorted(compare)
  }
  const middle = items.length >> 1
  const left = yield* sortInSlices(items.slice(0, middle), compare, slice)
  const right = yield* sortInSlices(items.slice(middle), compare, slice)
  const merged: T[] = []
  for (let fromLeft = 0, fromRight = 0; ;) {
    const a = left[fromLeft]
    const b = right[fromRight]
    if (a === undefined || b === undefined) return merged.concat(left.slice(fromLeft), right.slice(fromRight))
    const isLeft = compare(a, b) <= 0
    merged.push(isLeft ? a : b)
    if (isLeft) fromLeft += 1
    else fromRight += 1
    if (slice.isSpent()) yield
  }
}

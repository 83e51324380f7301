/**
 * Implements `ElectionRecorder` with a file of JSON lines, which outlives the process. A full or hung disk
 * costs only the record. Without events there is no timer and no I/O.
 */
import { appendFile, mkdir, readFile, rename, stat } from 'node:fs/promises'
import { parse } from 'node:path'
import type { ElectionRecorder } from '../recorder.ts'

/** Beyond this size, the file is rotated to `NAME.jsonl.1`. It also limits the events that wait in memory. */
export const recordBytesMax = 128 * 1024
/** Writes are delayed so as not to compete with the election. SIGKILL loses the events that still wait. */
const delayMs = 25

/** `path` is `DIRECTORY/NAME.jsonl`, with the name of the process. The directory's parent must exist. */
export function createFileRecorder(path: string): ElectionRecorder {
  const { dir: directory, name } = parse(path)
  let waiting = ''
  let isBusy = false
  const append = async (text: string): Promise<void> => {
    const found = await stat(path).catch(() => mkdir(directory).catch(() => undefined))
    if (!found || found.size + text.length <= recordBytesMax) return appendFile(path, text)
    // The new file begins with the time of the old file's last event. A reader that finds no event with that
    // time knows that the old file has been discarded.
    const atMs = Number((await readFile(path, 'utf8')).match(/(?<="atMs":)[\d.]+/g)?.at(-1) ?? 0)
    await rename(path, `${path}.1`)
    await appendFile(path, `${JSON.stringify({ process: name, type: 'rotated', atMs })}${text}`)
  }
  const flush = async (): Promise<void> => {
    while (waiting !== '') {
      const text = waiting
      waiting = ''
      // The error is ignored, because `skedia status` already reports a disk that cannot be written.
      await append(text).catch(() => {})
    }
    isBusy = false
  }
  return {
    isComplete: false,
    nowMs: preciseWallClock(),
    record: (event) => {
      // The line break comes first, so that it also ends a line that a power cut has torn.
      const line = `\n${JSON.stringify({ process: name, ...event })}`
      if (waiting.length + line.length <= recordBytesMax) waiting += line
      if (!isBusy) setTimeout(flush, delayMs)
      isBusy = true
    },
  }
}

/** Unix time to the microsecond, since a vote takes less than the millisecond that `Date` resolves. */
function preciseWallClock(): () => number {
  let originMs = performance.timeOrigin
  return () => {
    const earliestMs = Date.now()
    const elapsedMs = performance.now()
    const latestMs = Date.now() + 1
    // Adjust the origin, which becomes wrong when the wall clock steps or the machine sleeps.
    originMs = Math.min(Math.max(originMs, earliestMs - elapsedMs), latestMs - elapsedMs)
    return Math.round((originMs + elapsedMs) * 1000) / 1000
  }
}

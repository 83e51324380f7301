/**
 * Appends log lines to a file without ever blocking or failing the process, so that a full or hung disk loses
 * only log lines. SIGKILL loses the lines that are queued behind the write in flight.
 */
import { write, writeSync } from 'node:fs'

const waitingLengthMax = 1024 * 1024

/** `onLoss` is called with the number of lost lines once the file can be written again. */
export function fileDestination(
  descriptor: number,
  onLoss: (lines: number) => void,
): { write(line: string): void } {
  let waiting = ''
  let lostLines = 0
  let isWriting = false
  const flushAtExit = (): void => {
    try {
      writeSync(descriptor, waiting)
    } catch {
      // The process is exiting, and the error cannot be logged.
    }
  }
  const flush = (): void => {
    const text = waiting
    waiting = ''
    isWriting = text !== ''
    if (!isWriting) {
      process.off('exit', flushAtExit)
      return
    }
    write(descriptor, text, (error) => {
      const earlier = lostLines
      lostLines = error ? earlier + text.split('\n').length - 1 : 0
      flush()
      if (!error && earlier > 0) onLoss(earlier)
    })
  }
  return {
    write: (line) => {
      if (waiting.length > waitingLengthMax) lostLines += 1
      else waiting += line
      if (isWriting) return
      process.on('exit', flushAtExit)
      flush()
    },
  }
}
